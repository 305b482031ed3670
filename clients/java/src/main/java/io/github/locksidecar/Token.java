package io.github.locksidecar;

import static java.nio.charset.StandardCharsets.US_ASCII;

import java.io.File;
import java.io.FileInputStream;
import java.io.IOException;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Reads and checks the API token. Errors never quote it. */
final class Token {
  private static final int MAX_FILE_BYTES = 64 << 10;

  /** What the sidecar accepts. */
  private static final Pattern VALID_FILE = Pattern.compile("([!-~]+)[\r\n]*");

  private volatile String latest;

  /** Returns the token from LOCKSIDECAR_API_TOKEN_FILE, or an empty string if that is not set. */
  String fromFile() {
    String file = System.getenv("LOCKSIDECAR_API_TOKEN_FILE");
    if (file == null || file.isEmpty()) {
      return "";
    }

    try (var input = new FileInputStream(file)) {
      latest = parseFile(input.readNBytes(MAX_FILE_BYTES));
      return latest;
    } catch (IOException e) {
      if (latest != null && new File(file).canRead()) {
        return latest; // no file descriptor is free
      }
      throw new UnavailableException(new Problem("cannot read the API token", e.getMessage()));
    }
  }

  static String check(String token) {
    if (!token.matches("[ -~]+")) {
      throw new UnavailableException(
          new Problem("invalid API token", "it must be one line of ASCII text"));
    }
    return token;
  }

  private static String parseFile(byte[] content) {
    Matcher match = VALID_FILE.matcher(new String(content, US_ASCII));
    if (!match.matches()) {
      String detail =
          "LOCKSIDECAR_API_TOKEN_FILE must contain one line of printable ASCII, "
              + "without spaces or a byte order mark";
      throw new UnavailableException(new Problem("invalid API token", detail));
    }
    return match.group(1);
  }
}
