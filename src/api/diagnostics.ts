/** What `archipelago doctor` needs from the nodes beyond the cluster's status. */

/** What each node measures of itself. */
export interface NodeMeasurements {
  /** Latencies of the latest syncs of the Raft log: at most 20, of the last 15 minutes. */
  logSyncsMs: number[];
  /** The limit of open files of each process that runs. A front inside the control process has no entry. */
  openFileLimits: { process: 'control' | 'data' | 'front'; limit: number }[];
  gcIntervalMs: number;
}

export interface NodeDiagnostics extends NodeMeasurements {
  name: string;
  /** Its wall clock minus that of the responding node, accurate to half of `roundTripMs`. */
  clockOffsetMs: number;
  roundTripMs: number;
}

export interface DiagnosticsView {
  /** The node.toml of the responding node. */
  configFile: string;
  /** `pending`: something was removed since the last cycle began. */
  gc: { suspended: boolean; pending: boolean };
  /** The nodes that responded. Below feature level 4, no other node is asked. */
  nodes: NodeDiagnostics[];
}
