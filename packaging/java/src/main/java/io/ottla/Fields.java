package io.ottla;

import java.io.IOException;
import java.io.StringReader;
import java.io.UncheckedIOException;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/**
 * The strings and numbers in a line of JSON from the bundled binary, by their unique names. A JSON
 * library would add a version conflict to every user's class path.
 */
final class Fields {
  private static final Pattern PASSWORD = Pattern.compile("\"([^\"]+)\":\"([^\"]*)\"");

  private final String json;
  private final String passwords;

  Fields(String line) {
    // The last member has the users' names, which can equal those of other members.
    String[] parts = line.split(",\"passwords\":", 2);
    json = parts[0];
    passwords = parts.length > 1 ? parts[1] : "";
  }

  Map<String, String> passwords() {
    return PASSWORD
        .matcher(passwords)
        .results()
        .collect(Collectors.toUnmodifiableMap(match -> match.group(1), match -> match.group(2)));
  }

  Optional<String> text(String name) {
    return find(name, "\"((?:[^\"\\\\]++|\\\\.)*+)\"").map(Fields::unescape);
  }

  int number(String name) {
    return find(name, "(\\d+)").map(Integer::parseInt).orElse(0);
  }

  private Optional<String> find(String name, String value) {
    Pattern field = Pattern.compile("[{,]\"" + name + "\":" + value);
    return field.matcher(json).results().findFirst().map(match -> match.group(1));
  }

  /** A properties file has the escapes of JSON, except the one for a backspace. */
  private static String unescape(String text) {
    Properties properties = new Properties();
    try {
      properties.load(new StringReader("text=" + text));
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
    return properties.getProperty("text");
  }
}
