package io.github.locksidecar;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;

/** Parses the sidecar's responses, because the JDK has no JSON parser. */
final class JsonParser {
  private static final int MAX_DEPTH = 32;

  private final String text;
  private int position;

  private JsonParser(String text) {
    this.text = text;
  }

  /**
   * Parses an object, or throws an {@link UnavailableException}.
   */
  static Json parse(String text) {
    try {
      return new JsonParser(text).object(0);
    } catch (IllegalArgumentException | IndexOutOfBoundsException e) {
      throw new UnavailableException(
          new Problem("the response is not valid JSON", "check that the URL points to a sidecar"));
    }
  }

  private Object value(int depth) {
    if (depth > MAX_DEPTH) {
      throw new IllegalArgumentException("nested too deeply");
    }
    return switch (peek()) {
      case '{' -> object(depth);
      case '[' -> array(depth);
      case '"' -> string();
      default -> literal();
    };
  }

  private Json object(int depth) {
    var members = new LinkedHashMap<String, Object>();
    expect('{');
    while (!accept('}')) {
      if (!members.isEmpty()) {
        expect(',');
      }
      String name = string();
      expect(':');
      members.put(name, value(depth + 1));
    }
    return new Json(members);
  }

  private List<Object> array(int depth) {
    var values = new ArrayList<Object>();
    expect('[');
    while (!accept(']')) {
      if (!values.isEmpty()) {
        expect(',');
      }
      values.add(value(depth + 1));
    }
    return values;
  }

  private String string() {
    var result = new StringBuilder();
    expect('"');
    for (char c = next(); c != '"'; c = next()) {
      result.append(c == '\\' ? escape() : c);
    }
    return result.toString();
  }

  private char escape() {
    char c = next();
    if (c != 'u') {
      return "\"\\/\b\f\n\r\t".charAt("\"\\/bfnrt".indexOf(c));
    }
    position += 4;
    return (char) Integer.parseInt(text, position - 4, position, 16);
  }

  private Object literal() {
    int start = position;
    while (",]} \t\r\n".indexOf(text.charAt(position)) < 0) {
      position++;
    }

    String word = text.substring(start, position);
    if (word.equals("null")) {
      return null;
    }
    if (word.equals("true") || word.equals("false")) {
      return Boolean.valueOf(word);
    }
    try {
      return Long.valueOf(word);
    } catch (NumberFormatException e) {
      return Double.valueOf(word);
    }
  }

  private void expect(char c) {
    if (!accept(c)) {
      throw new IllegalArgumentException("expected " + c);
    }
  }

  private boolean accept(char c) {
    if (peek() != c) {
      return false;
    }
    position++;
    return true;
  }

  /** Skips whitespace and returns the next character without consuming it. */
  private char peek() {
    while (Character.isWhitespace(text.charAt(position))) {
      position++;
    }
    return text.charAt(position);
  }

  private char next() {
    return text.charAt(position++);
  }
}
