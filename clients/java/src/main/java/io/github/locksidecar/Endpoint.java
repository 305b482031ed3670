package io.github.locksidecar;

import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.SocketAddress;
import java.net.URI;
import java.net.URISyntaxException;
import java.net.UnixDomainSocketAddress;
import java.net.UnknownHostException;
import java.util.Arrays;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** A parsed sidecar URL. */
final class Endpoint {
  // java.net.URI finds no host in names with an underscore, which Docker Compose allows.
  private static final Pattern TCP =
      Pattern.compile("http://((\\[[\\p{XDigit}:.]+]|[\\w.-]+)(?::(\\d{1,5}))?)/?");
  private static final Pattern UNIX = Pattern.compile("unix:///[^?#]*[^?#/]");

  final String url;
  final String hostHeader;

  private final String hostOrPath;
  private final int port; // -1 for a Unix socket

  private Endpoint(String url, String hostHeader, String hostOrPath, int port) {
    this.url = url;
    this.hostHeader = hostHeader;
    this.hostOrPath = hostOrPath;
    this.port = port;
  }

  static Endpoint parse(String url) {
    if (UNIX.matcher(url).matches()) {
      try {
        return new Endpoint(url, "localhost", new URI(url.replace(" ", "%20")).getPath(), -1);
      } catch (URISyntaxException e) {
        throw invalid();
      }
    }

    Matcher tcp = TCP.matcher(url);
    if (!tcp.matches()) {
      throw invalid();
    }
    int port = tcp.group(3) == null ? 80 : Integer.parseInt(tcp.group(3));
    if (port > 65535) {
      throw invalid();
    }
    return new Endpoint(url, tcp.group(1), tcp.group(2), port);
  }

  /** The error does not quote the URL, which may contain a password. */
  private static InvalidRequestException invalid() {
    return new InvalidRequestException("sidecar URL", "use http://host:port or unix:///path");
  }

  List<SocketAddress> resolve() throws UnknownHostException {
    if (port < 0) {
      return List.of(UnixDomainSocketAddress.of(hostOrPath));
    }
    return Arrays.stream(InetAddress.getAllByName(hostOrPath))
        .<SocketAddress>map(address -> new InetSocketAddress(address, port))
        .toList();
  }
}
