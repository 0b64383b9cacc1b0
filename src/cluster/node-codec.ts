/** The frames of calls between control processes, and how those calls share the credit of a link. */
import { ArchipelagoError } from '../base/index.ts';
import type { Lane, LinkCodec, MethodTable } from '../rpc/index.ts';
import { FORWARDED_METHODS, NODE_METHODS, type NodeMethods } from './protocol.ts';

const MIB = 1 << 20;
const REPLY_BYTES = [64 << 10, MIB, 4 * MIB, 16 * MIB];
/** The default for a call that must not be repeated. It covers the largest volume record. */
const SINGLE_REPLY_BYTES = 256 << 10;
/** A forwarded method with a longer timeout is an operation. */
const MAX_QUERY_MS = 5000;

/**
 * Together, the lanes stay within the credit of a link, so none waits for another. A handler must not wait for a call
 * in its own lane: that would deadlock when the lane is full.
 */
export const LANES = {
  lease: { maxRequests: 32, maxBytes: MIB },
  /** Queries to which the control process responds even if its data process is stalled. */
  controlQuery: { maxRequests: 128, maxBytes: 5 * MIB },
  dataQuery: { maxRequests: 256, maxBytes: 9 * MIB },
  operation: { maxRequests: 128, maxBytes: 11 * MIB },
  scan: { maxRequests: 16, maxBytes: 5 * MIB },
  /** Operations wait for the volumes that a group snapshot has locked. */
  group: { maxRequests: 400, maxBytes: MIB },
  /** Calls whose handlers call other nodes. */
  nested: { maxRequests: 56, maxBytes: 7 * MIB },
  /** Calls that exceed their own lane. */
  large: { maxRequests: 2, maxBytes: 33 * MIB },
} satisfies Record<string, Lane>;

/** The exceptions to the rule in `laneOf`. */
const METHOD_LANES: Readonly<Record<string, Lane>> = {
  heartbeat: LANES.lease,
  settle: LANES.dataQuery,
  task: LANES.dataQuery,
  load: LANES.dataQuery,
  loadHistory: LANES.dataQuery,
  volumeLoad: LANES.dataQuery,
  checkBackupTarget: LANES.operation,
  check: LANES.scan,
  checkIndex: LANES.scan,
  repairIndex: LANES.scan,
  groupStep: LANES.group,
  drain: LANES.operation,
  relay: LANES.nested,
  removeNode: LANES.nested,
} satisfies { [Name in keyof NodeMethods]?: Lane };

const methods: MethodTable = NODE_METHODS;

function laneOf(method: string): Lane {
  const forwarded = methods[method]!.timeoutMs > MAX_QUERY_MS ? LANES.operation : LANES.dataQuery;
  return METHOD_LANES[method] ?? (method in FORWARDED_METHODS ? forwarded : LANES.controlQuery);
}

export const NODE_CODEC: LinkCodec = {
  frameType: 2,
  maxReplyBytes: REPLY_BYTES.at(-1)!,
  reservations(method) {
    const { idempotent, replyBytes } = methods[method]!;
    if (!idempotent) return [replyBytes ?? SINGLE_REPLY_BYTES];
    return replyBytes === undefined ? REPLY_BYTES : [replyBytes, ...REPLY_BYTES.filter((bytes) => bytes > replyBytes)];
  },
  lane(method, bytes) {
    const lane = laneOf(method);
    return bytes <= lane.maxBytes ? lane : LANES.large;
  },
  tooLong: () => new ArchipelagoError('internal', 'the response exceeds the size limit of its method'),
  encode: (method, parameters) => ({ method, parameters }),
  decode: (call) => call,
};
