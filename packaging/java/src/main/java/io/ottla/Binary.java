package io.ottla;

import java.io.IOException;
import java.io.InputStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.Locale;
import java.util.stream.Stream;

/** Unpacks this platform's binary from the jar, once for each user and build. */
final class Binary {
  private static Path temporary;

  private Binary() {}

  static synchronized Path path() {
    Path cache = cacheDirectory();
    try (InputStream checksum = open("ottla.sha256")) {
      String build = new String(checksum.readAllBytes(), StandardCharsets.US_ASCII);
      Path binary = cache.resolve(build).resolve("ottla");
      if (!Files.isExecutable(binary)) {
        unpack(binary);
      }
      if (cache.equals(temporary)) {
        binary.getParent().toFile().deleteOnExit();
        binary.toFile().deleteOnExit();
      }
      return binary;
    } catch (IOException e) {
      throw new OttlaException(
          "unpack the binary into " + cache + " (-Dottla.cache.dir names another directory)", e);
    }
  }

  /** Renames a complete file, because other JVMs may be unpacking or running the same binary. */
  private static void unpack(Path binary) throws IOException {
    Path partial = Files.createTempFile(Files.createDirectories(binary.getParent()), "ottla", null);
    try (InputStream contents = open("ottla")) {
      Files.copy(contents, partial, StandardCopyOption.REPLACE_EXISTING);
      Files.setPosixFilePermissions(partial, PosixFilePermissions.fromString("rwxr-xr-x"));
      Files.move(partial, binary, StandardCopyOption.ATOMIC_MOVE);
    } finally {
      Files.deleteIfExists(partial);
    }
  }

  private static Path cacheDirectory() {
    String chosen = System.getProperty("ottla.cache.dir");
    if (chosen != null) {
      return Path.of(chosen);
    }
    // user.home comes from the passwd entry: it may be missing, as "?", or differ from $HOME.
    return Stream.of(
            Path.of(System.getenv().getOrDefault("XDG_CACHE_HOME", ""), "ottla"),
            Path.of(System.getenv().getOrDefault("HOME", ""), ".cache", "ottla"),
            Path.of(System.getProperty("user.home"), ".cache", "ottla"))
        .filter(Binary::isUsable)
        .findFirst()
        .orElseGet(Binary::temporaryDirectory);
  }

  private static boolean isUsable(Path directory) {
    try {
      return directory.isAbsolute() && Files.isWritable(Files.createDirectories(directory));
    } catch (IOException e) {
      return false;
    }
  }

  /** Has a random name, so that no other user can put a program there. */
  private static Path temporaryDirectory() {
    if (temporary == null) {
      try {
        temporary = Files.createTempDirectory("binary-of-ottla");
      } catch (IOException e) {
        throw new OttlaException("find a directory for the binary (set -Dottla.cache.dir)", e);
      }
      temporary.toFile().deleteOnExit();
    }
    return temporary;
  }

  private static InputStream open(String name) {
    String os = System.getProperty("os.name").toLowerCase(Locale.ROOT);
    String cpu = System.getProperty("os.arch");
    String platform =
        (os.startsWith("mac") ? "darwin" : os)
            + "/"
            + cpu.replace("x86_64", "amd64").replace("aarch64", "arm64");
    InputStream resource = Binary.class.getResourceAsStream(platform + "/" + name);
    if (resource == null) {
      throw new OttlaException(
          "this jar has no binary for " + platform + "; Ottla is built for Linux and macOS");
    }
    return resource;
  }
}
