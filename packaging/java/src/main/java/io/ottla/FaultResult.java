package io.ottla;

/** Has a node and its state after an action on a node, and an id and hits after one on requests. */
public final class FaultResult {
  private final Fields fields;

  FaultResult(Fields fields) {
    this.fields = fields;
  }

  /** Returns the id of the node that the action has selected. */
  public int node() {
    return fields.number("node");
  }

  /** Returns the node's state, such as "running" or "killed". */
  public String state() {
    return fields.text("state").orElse("");
  }

  /** Returns the id of a request fault, for the actions "status" and "remove". */
  public int id() {
    return fields.number("id");
  }

  /** Returns the number of requests that the fault had affected. */
  public int hits() {
    return fields.number("hits");
  }
}
