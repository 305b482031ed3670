package io.github.locksidecar;

import java.io.EOFException;
import java.io.IOException;
import java.io.InputStream;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;

/** An HTTP/1.1 response. Reading it returns the body. */
final class Response extends InputStream {
  private static final int MAX_HEADERS = 100;

  final int status;

  private final Connection connection;
  private final Map<String, String> headers = new HashMap<>();
  private final boolean chunked;
  private final boolean endsWithConnection;
  private long remaining; // of the chunk, or of the body
  private boolean ended;

  /** Reads the rest of the header. */
  Response(Connection connection, String statusLine) throws IOException {
    if (!statusLine.matches("HTTP/1\\.[01] \\d{3}( .*)?")) {
      throw new IOException("the response is not HTTP");
    }
    this.connection = connection;
    status = Integer.parseInt(statusLine.split(" ")[1]);
    readHeaders();

    String length = status == 204 ? "0" : header("content-length");
    chunked = header("transfer-encoding").equals("chunked");
    endsWithConnection = !chunked && length.isEmpty();
    if (!chunked) {
      remaining = endsWithConnection ? Long.MAX_VALUE : parseLength(length, 10);
    }
  }

  /** Returns a header's value in lower case, or an empty string. */
  String header(String name) {
    return headers.getOrDefault(name, "");
  }

  /** Reports whether the connection can carry another request. */
  boolean isReusable() {
    return ended && !endsWithConnection && !header("connection").contains("close");
  }

  @Override
  public int read() throws IOException {
    if (remaining == 0 && !ended) {
      remaining = chunked ? nextChunk() : 0;
      ended = remaining == 0;
    }
    if (ended) {
      return -1;
    }

    int b = connection.input.read();
    if (b < 0 && !endsWithConnection) {
      throw new EOFException("the connection was closed");
    }
    remaining--;
    return b;
  }

  /** Unlike the inherited method, this one does not suppress an error after the first byte. */
  @Override
  public int read(byte[] buffer, int offset, int length) throws IOException {
    for (int i = 0; i < length; i++) {
      int b = read();
      if (b < 0) {
        return i == 0 ? -1 : i;
      }
      buffer[offset + i] = (byte) b;
    }
    return length;
  }

  private long nextChunk() throws IOException {
    String line = connection.readLine();
    if (line.isEmpty()) { // the end of the previous chunk
      line = connection.readLine();
    }

    long size = parseLength(line.split(";", 2)[0], 16);
    if (size == 0) {
      readHeaders(); // the trailer
    }
    return size;
  }

  private void readHeaders() throws IOException {
    for (String line = connection.readLine(); !line.isEmpty(); line = connection.readLine()) {
      String[] field = line.toLowerCase(Locale.ROOT).split(":", 2);
      if (field.length != 2 || headers.size() == MAX_HEADERS) {
        throw new IOException("the response has an invalid header");
      }
      headers.put(field[0], field[1].strip());
    }
  }

  private static long parseLength(String text, int radix) throws IOException {
    try {
      return Integer.parseUnsignedInt(text.strip(), radix) & 0xffffffffL;
    } catch (NumberFormatException e) {
      throw new IOException("the response has an invalid length", e);
    }
  }
}
