package io.ottla;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.net.HttpURLConnection;
import java.net.URI;
import java.net.URLEncoder;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Base64;
import java.util.Map;
import java.util.StringJoiner;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** The client of a cluster's fault API. */
final class Lab {
  private static final Pattern LOGIN = Pattern.compile("username=\"(.*?)\" password=\"(.*?)\"");
  private static final HttpClient CLIENT =
      HttpClient.newBuilder()
          .version(HttpClient.Version.HTTP_1_1)
          .proxy(HttpClient.Builder.NO_PROXY)
          .build();

  private Lab() {}

  static FaultResult call(OttlaCluster cluster, String action, Map<String, ?> fields) {
    StringJoiner form = new StringJoiner("&").add(encode("action", action));
    fields.forEach((key, value) -> form.add(encode(key, String.valueOf(value))));
    HttpResponse<String> response;
    try {
      response = CLIENT.send(post(cluster, form.toString()), HttpResponse.BodyHandlers.ofString());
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
    return new FaultResult(result);
  }

  private static HttpRequest post(OttlaCluster cluster, String form) throws IOException {
    if (cluster.consoleUrl().isEmpty()) {
      throw new OttlaException("faults need the console; do not set ottla.console.listener");
    }
    HttpRequest.Builder request =
        HttpRequest.newBuilder(URI.create(cluster.consoleUrl().get() + "/lab.json"))
            .timeout(OttlaCluster.TIMEOUT)
            .header("Content-Type", "application/x-www-form-urlencoded")
            .POST(HttpRequest.BodyPublishers.ofString(form));
    Path config = cluster.clientConfig().orElse(null);
    Matcher login = LOGIN.matcher(config == null ? "" : Files.readString(config));
    if (login.find()) {
      byte[] credentials = (login.group(1) + ":" + login.group(2)).getBytes(UTF_8);
      request.header("Authorization", "Basic " + Base64.getEncoder().encodeToString(credentials));
    }
    return request.build();
  }

  private static String encode(String key, String value) {
    return URLEncoder.encode(key, UTF_8) + "=" + URLEncoder.encode(value, UTF_8);
  }
}
