package io.github.locksidecar;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.io.BufferedInputStream;
import java.io.ByteArrayOutputStream;
import java.io.EOFException;
import java.io.IOException;
import java.io.InputStream;
import java.net.InetSocketAddress;
import java.net.SocketAddress;
import java.net.StandardProtocolFamily;
import java.net.StandardSocketOptions;
import java.nio.ByteBuffer;
import java.nio.channels.Channels;
import java.nio.channels.ClosedByInterruptException;
import java.nio.channels.SocketChannel;
import java.util.function.Consumer;

/**
 * A blocking connection to the sidecar. Interrupting a thread that uses it closes it.
 *
 * <p>The JDK's HttpClient cannot use Unix sockets, and in Java 17 gives no control over when a
 * connection closes, which is what releases a lock. A channel also ignores proxy settings.
 */
final class Connection {
  private static final int CONNECT_TIMEOUT_MS = 2000;
  private static final int MAX_LINE_BYTES = 16 << 20;

  final InputStream input;

  private final SocketChannel channel;
  private final Consumer<Connection> onClose;

  private Connection(SocketChannel channel, Consumer<Connection> onClose) {
    this.channel = channel;
    this.onClose = onClose;
    this.input = new BufferedInputStream(Channels.newInputStream(channel));
  }

  /** Connects to the first address that accepts. */
  static Connection open(Endpoint endpoint, Consumer<Connection> onClose) throws IOException {
    IOException failure = null;
    for (SocketAddress address : endpoint.resolve()) {
      try {
        return new Connection(connect(address), onClose);
      } catch (ClosedByInterruptException e) {
        throw e;
      } catch (IOException e) {
        failure = e;
      }
    }
    throw failure;
  }

  private static SocketChannel connect(SocketAddress address) throws IOException {
    boolean isTcp = address instanceof InetSocketAddress;
    var channel = isTcp ? SocketChannel.open() : SocketChannel.open(StandardProtocolFamily.UNIX);
    try {
      if (isTcp) {
        channel.setOption(StandardSocketOptions.TCP_NODELAY, true);
        channel.socket().connect(address, CONNECT_TIMEOUT_MS);
      } else {
        channel.connect(address);
      }
      return channel;
    } catch (IOException | RuntimeException e) {
      channel.close();
      throw e;
    }
  }

  /** Returns the next line without its ending, or null at the end of the stream. */
  static byte[] readLine(InputStream input) throws IOException {
    var line = new ByteArrayOutputStream();
    for (int b = input.read(); b != '\n'; b = input.read()) {
      if (b < 0) {
        return null;
      }
      if (line.size() == MAX_LINE_BYTES) {
        throw new IOException("a line of the response is too long");
      }
      if (b != '\r') {
        line.write(b);
      }
    }
    return line.toByteArray();
  }

  String readLine() throws IOException {
    byte[] line = readLine(input);
    if (line == null) {
      throw new EOFException("the connection was closed");
    }
    return new String(line, ISO_8859_1);
  }

  void write(String text) throws IOException {
    ByteBuffer buffer = ISO_8859_1.encode(text);
    while (buffer.hasRemaining()) {
      channel.write(buffer);
    }
  }

  void close() {
    onClose.accept(this);
    try {
      channel.close();
    } catch (IOException expected) {
      // The descriptor is closed regardless.
    }
  }
}
