package conformance;

import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.Set;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/**
 * Skips the comparison of an error message's wording in the methods that sentences.txt lists. Error
 * codes, exception types, all other fields, and whether there is a message at all are still compared.
 */
public final class Sentences {
    /** The listed methods, as CLASS#METHOD. */
    static final Set<String> METHODS = read();

    private static final Pattern MESSAGE_FIELD = Pattern.compile("(errorMessage|statusDetail)='.+?'(?=, \\w+=|\\))");

    private final Set<String> messages = Collections.synchronizedSet(Collections.newSetFromMap(new IdentityHashMap<>()));

    private static Set<String> read() {
        try (InputStream in = Sentences.class.getResourceAsStream("/sentences.txt")) {
            return new String(in.readAllBytes(), StandardCharsets.UTF_8).lines()
                .filter(line -> !line.isBlank() && !line.startsWith("#")).collect(Collectors.toSet());
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    /** Remembers, by identity, a string that a test has read from an exception or a response. */
    public static String mark(String message) {
        Sentences sentences = Lane.current().sentences;
        if (sentences != null && message != null && !message.isEmpty()) {
            sentences.messages.add(message);
        }
        return message;
    }

    public static boolean isMessage(Object text) {
        Sentences sentences = Lane.current().sentences;
        return sentences != null && sentences.messages.contains(text);
    }

    /** Reports whether two values are both messages, or responses that are equal but for their messages. */
    public static boolean equalButForWording(Object expected, Object actual) {
        if (Lane.current().sentences == null || expected == null || actual == null) {
            return false;
        }
        if (expected instanceof String && actual instanceof String) {
            return isMessage(expected) || isMessage(actual);
        }
        return MESSAGE_FIELD.matcher(expected.toString()).find() && masked(expected).equals(masked(actual));
    }

    private static String masked(Object response) {
        return MESSAGE_FIELD.matcher(response.toString()).replaceAll("$1");
    }
}
