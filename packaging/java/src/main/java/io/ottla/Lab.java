package io.ottla;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.net.HttpURLConnection;
import java.net.URI;
import java.net.URLEncoder;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.util.Map;
import java.util.StringJoiner;

/** The client of a cluster's fault API. */
final class Lab {
  private static final HttpClient CLIENT =
      HttpClient.newBuilder()
          .version(HttpClient.Version.HTTP_1_1)
          .proxy(HttpClient.Builder.NO_PROXY)
          .build();

  private Lab() {}

  static Fields call(String labUrl, String action, Map<String, ?> fields) {
    StringJoiner form = new StringJoiner("&").add(encode("action", action));
    fields.forEach((key, value) -> form.add(encode(key, String.valueOf(value))));
    HttpResponse<String> response;
    try {
      response = CLIENT.send(post(labUrl, form.toString()), HttpResponse.BodyHandlers.ofString());
    } catch (IOException e) {
      throw new OttlaException(action + ": the cluster does not respond", e);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw new OttlaException(action, e);
    }
    Fields result = new Fields(response.body());
    if (response.statusCode() != HttpURLConnection.HTTP_OK) {
      throw new OttlaException(action + ": " + result.text("error").orElse(response.body()));
    }
    return result;
  }

  private static HttpRequest post(String labUrl, String form) {
    return HttpRequest.newBuilder(URI.create(labUrl))
        .timeout(OttlaCluster.TIMEOUT)
        .header("Content-Type", "application/x-www-form-urlencoded")
        .POST(HttpRequest.BodyPublishers.ofString(form))
        .build();
  }

  private static String encode(String key, String value) {
    return URLEncoder.encode(key, UTF_8) + "=" + URLEncoder.encode(value, UTF_8);
  }
}
