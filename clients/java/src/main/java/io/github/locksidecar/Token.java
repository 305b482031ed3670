package io.github.locksidecar;

import static java.nio.charset.StandardCharsets.UTF_16;
import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.File;
import java.io.FileInputStream;
import java.io.IOException;

/** Reads and checks the API token. Errors never quote it. */
final class Token {
  private static final int MAX_FILE_BYTES = 64 << 10;
  private static final String BYTE_ORDER_MARK = Character.toString(0xfeff);

  private volatile String latest;

  /** Returns the token from LOCKSIDECAR_API_TOKEN_FILE, or an empty string if that is not set. */
  String fromFile() {
    String file = System.getenv("LOCKSIDECAR_API_TOKEN_FILE");
    if (file == null || file.isEmpty()) {
      return "";
    }

    try (var input = new FileInputStream(file)) {
      latest = check(decode(input.readNBytes(MAX_FILE_BYTES)).replaceFirst("[\r\n]\\s*\\z", ""));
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

  private static String decode(byte[] bytes) {
    boolean isUtf16 = bytes.length > 0 && (bytes[0] == (byte) 0xff || bytes[0] == (byte) 0xfe);
    String text = new String(bytes, isUtf16 ? UTF_16 : UTF_8);
    return text.startsWith(BYTE_ORDER_MARK) ? text.substring(1) : text;
  }
}
