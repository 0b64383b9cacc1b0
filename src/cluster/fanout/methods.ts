/** The RPC methods with which a node reaches many members without connecting to them. */
import type { NodeView } from '../../api/admin.ts';
import type { ErrorBody, LivenessEpoch, VolumeId } from '../../base/index.ts';
import { method } from '../../rpc/index.ts';

/** The limit on the results in one response of a relay. It covers the largest response of one node. */
export const RELAY_BYTES = 2 << 20;
/** A node that has clients of more volumes reports no ids, and is called for every volume. */
export const MAX_REPORTED_VOLUMES = 1000;
/** How long an attach waits for the leader. With the default lease, the node's previous report expires before that. */
export const REGISTER_TIMEOUT_MS = 1500;

/** The methods that a relay accepts. All are idempotent, because a request may be repeated at another relay. */
export const RELAYED_METHODS = [
  'audit',
  'checkClassPool',
  'clients',
  'jobs',
  'load',
  'loadHistory',
  'measure',
  'objectLoad',
  'releaseGenerations',
  'settle',
  'stats',
  'status',
  'usedKeySlots',
  'volumeLoad',
] as const;
export type RelayedMethod = (typeof RELAYED_METHODS)[number];

export interface NodeCall {
  readonly node: string;
  readonly parameters: unknown;
}

export interface RelayRequest {
  readonly method: RelayedMethod;
  readonly calls: readonly NodeCall[];
  readonly timeoutMs: number;
}

/** `ageMs` is the time from the arrival of this response to the end of the last call of its request. */
export type Outcome<Value = unknown> =
  | { readonly value: Value; readonly roundTripMs: number; readonly ageMs: number }
  | { readonly error: ErrorBody };

export interface RelayResponse {
  /** In the order of the calls. Null if the result did not fit: the caller must repeat that call. */
  readonly outcomes: readonly (Outcome | null)[];
  readonly elapsedMs: number;
}

/** The clients of a data process at one moment. */
export interface Attachments {
  /** These two order the attachments of a node, also across restarts. */
  readonly livenessEpoch: LivenessEpoch;
  readonly sequence: number;
  /** The volumes and snapshots that have or await clients; null if they exceed `MAX_REPORTED_VOLUMES`. */
  readonly ids: readonly VolumeId[] | null;
  readonly clients: NonNullable<NodeView['clients']>;
}

/** The part of a node's status that `cluster status` shows for every member. */
export interface MemberStatus extends Pick<NodeView, 'host' | 'drained' | 'probes'> {
  readonly lease: boolean;
  readonly version: string;
  readonly control: number;
  readonly data: number[];
  /** Absent while the data process is unresponsive. */
  readonly clients?: NodeView['clients'];
}

/** What a node sends to the leader of `term`, with each lease heartbeat and before it serves a new client. */
export interface NodeReport {
  readonly node: string;
  readonly term: number;
  readonly status: MemberStatus;
  readonly attachments: Attachments;
}

const OPTIONS = { timeoutMs: 1000, idempotent: true };

export const FANOUT_METHODS = {
  relay: method<RelayRequest, RelayResponse>({ ...OPTIONS, replyBytes: 256 << 10 }),
  report: method<NodeReport>({ ...OPTIONS, timeoutMs: REGISTER_TIMEOUT_MS, replyBytes: 1024 }),
  /** These two fail with `unavailable` unless the node leads in `term` or later. They omit nodes without a report. */
  reportedStatuses: method<{ term: number }, [string, MemberStatus][]>({ ...OPTIONS, replyBytes: 256 << 10 }),
  /** Returns, for each node, those of `ids` that have clients there. */
  reportedClients: method<{ term: number; ids: readonly VolumeId[] }, [string, VolumeId[]][]>(OPTIONS),
};
