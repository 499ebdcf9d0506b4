/// <reference lib="esnext.disposable" />

export interface ClusterOptions {
  /** The number of brokers, with ids from 1. The default is 1. */
  brokers?: number;
  /** The number of dedicated controllers, with ids from 101. By default, several brokers get one. */
  controllers?: number;
  /** The topics to create, with their partition counts. */
  topics?: Record<string, number>;
  /** Keys of server.properties, for all nodes. */
  settings?: Record<string, string | number | boolean>;
  /** All listeners use TLS, with certificates that `caFile` vouches for. */
  tls?: boolean;
  /** Names and passwords for SASL PLAIN and SCRAM. With any user, clients must log in. */
  users?: Record<string, string>;
  /** ACLs such as "alice:Write:topic:orders". With any ACL, the cluster denies what none allows. */
  allow?: readonly string[];
  /** ACLs that override `allow`. */
  deny?: readonly string[];
  /** Further flags of `ottla cluster`. */
  args?: readonly string[];
  /** Gets each warning and error of the nodes. By default they go to standard error. */
  onWarning?: (line: string) => void;
}

export type NodeAction =
  | "kill" | "stop" | "start" | "freeze" | "thaw" | "isolate" | "reconnect"
  | "hang disk" | "fill disk" | "heal disk" | "corrupt" | "status";

/** A node by id, the active controller, or the leader of a topic's partition, by default 0. */
export type NodeSelector = { node: number | "controller" } | { leaderOf: string; partition?: number };

/** Selects requests of clients. It needs `error`, `delayMs` or `loseResponse`. */
export interface RequestFault {
  api: "Produce" | "Fetch" | "OffsetCommit" | "EndTxn";
  topic?: string;
  /** The number of requests to affect. Without it, the fault lasts until it is removed. */
  count?: number;
  /** The name of a Kafka error, such as "NOT_ENOUGH_REPLICAS". */
  error?: string;
  delayMs?: number;
  /** The broker applies the request, and closes the connection instead of responding. */
  loseResponse?: boolean;
}

export interface NodeStatus {
  node: number;
  state: string;
}

export interface FaultStatus {
  id: number;
  /** The number of requests that the fault has affected. */
  hits: number;
}

/** A running cluster, which ends with `close()` or with this process. */
export interface Cluster extends AsyncDisposable {
  /** The host:port of each broker. */
  readonly brokers: string[];
  /** The same, separated by commas. */
  readonly bootstrapServers: string;
  /** With `--host`, the addresses for clients in containers. */
  readonly remoteBootstrapServers: string | undefined;
  /** The web console, unless a setting has turned it off. */
  readonly consoleUrl: string | undefined;
  /** Has a subdirectory for each node. */
  readonly directory: string;
  /** With users or TLS, the path of the super user's properties file. */
  readonly clientConfig: string | undefined;
  /** With TLS, the path of the certificate that clients must trust. */
  readonly caFile: string | undefined;
  /** The password of each user, including the super user admin. */
  readonly passwords: Record<string, string>;
  /** What `attachCluster` takes. Whoever knows it can inject faults and read the passwords. */
  readonly labUrl: string | undefined;
  /** The nodes' warnings and errors so far. A healthy cluster has none. */
  readonly warnings: string;

  /** Begins or ends a fault, or rejects with the reason. */
  fault(action: NodeAction, fields: NodeSelector): Promise<NodeStatus>;
  fault(action: "inject", fields: RequestFault): Promise<FaultStatus>;
  fault(action: "remove" | "status", fields: { id: number }): Promise<FaultStatus>;
  /** Undoes all faults, and resolves when all replicas are in sync again. */
  fault(action: "reset"): Promise<object>;

  /** Stops the cluster and deletes its data. Further calls do nothing. */
  close(): Promise<void>;
}

/**
 * Starts a cluster on free ports, and resolves when it and its topics are ready. A failed start
 * rejects with the server's message.
 */
export function startCluster(options?: ClusterOptions): Promise<Cluster>;

/** Uses the cluster of another process, which keeps its warnings and also closes it. */
export function attachCluster(labUrl: string | undefined): Promise<Cluster>;
