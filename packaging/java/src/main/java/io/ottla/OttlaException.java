package io.ottla;

/** The cluster did not start, or refused a fault. */
public final class OttlaException extends RuntimeException {
  private static final long serialVersionUID = 1;

  OttlaException(String message) {
    super(message);
  }

  OttlaException(String operation, Throwable cause) {
    super(operation + ": " + cause, cause);
  }
}
