/**
 * Verifies, key by key, that conditional requests are linearizable: each takes effect at one moment between its call
 * and its return, and its status is what the object implied at that moment. `linearizability.ts` covers plain reads and
 * writes only.
 *
 * The check follows the history in time and keeps every state that is still possible (Lowe's just-in-time
 * linearization). A request with an unknown outcome stays pending for ever, so the history of a key should be short.
 */
import { Violation } from './checker.ts';

/** An object; null if there is none. */
export type Version = { readonly etag: string; readonly metadata: string } | null;

/** `match`: the ETag of `If-Match`. `isNew`: `If-None-Match: *`. */
export type ConditionalRequest =
  /** An upload, or the target of a copy. */
  | {
      readonly kind: 'put';
      readonly etag: string;
      readonly metadata: string;
      readonly match?: string;
      readonly isNew?: boolean;
    }
  | { readonly kind: 'post'; readonly metadata: string; readonly match?: string }
  | { readonly kind: 'delete'; readonly match?: string }
  /** A copy of a range onto its own source. It gives the object a new ETag, and keeps the metadata. */
  | { readonly kind: 'truncate'; readonly etag: string; readonly match: string }
  /** The source of a copy. */
  | { readonly kind: 'test'; readonly match: string }
  | { readonly kind: 'get'; readonly seen: Version };

export type Outcome = 'done' | 'missing' | 'unmet';

export interface ConditionalOperation {
  readonly key: string;
  readonly request: ConditionalRequest;
  /** With `unknown` the request may take effect at any time after its call, or never. */
  readonly outcome: Outcome | 'unknown';
  readonly call: number;
  readonly return: number;
}

/** Exceeding this number of states indicates a bug in the scenario. */
const MAX_STATES = 1_000_000;
/** The maximum number of operations in a violation message. */
const MAX_SHOWN = 30;

interface State {
  readonly version: Version;
  /** One bit for each pending operation that has taken effect. */
  readonly applied: bigint;
}

export function checkConditional(history: readonly ConditionalOperation[]): void {
  for (const [key, operations] of Map.groupBy(history, (operation) => operation.key)) {
    const failed = firstUnexplained(operations);
    if (failed === null) continue;
    const shown = operations.filter(({ call }) => call <= failed.return).sort((a, b) => a.call - b.call);
    const lines = shown.slice(-MAX_SHOWN).map(describe).join('\n');
    throw new Violation(
      'linearizability',
      `no order of the requests for ${key} explains\n${describe(failed)}\nafter\n${lines}`,
    );
  }
}

function firstUnexplained(operations: readonly ConditionalOperation[]): ConditionalOperation | null {
  const events = operations.flatMap((operation, at) => {
    const call = { operation, bit: 1n << BigInt(at), time: operation.call, isReturn: false };
    return operation.outcome === 'unknown' ? [call] : [call, { ...call, time: operation.return, isReturn: true }];
  });
  events.sort((a, b) => a.time - b.time || Number(a.isReturn) - Number(b.isReturn));
  const pending = new Map<bigint, ConditionalOperation>();
  let states: State[] = [{ version: null, applied: 0n }];
  for (const { operation, bit, isReturn } of events) {
    if (!isReturn) {
      pending.set(bit, operation);
      continue;
    }
    states = statesAfter(bit, states, pending);
    if (states.length === 0) return operation;
    pending.delete(bit);
  }
  return null;
}

/** Applies pending operations in every order, until the one that returns has taken effect. */
function statesAfter(
  returning: bigint,
  before: readonly State[],
  pending: ReadonlyMap<bigint, ConditionalOperation>,
): State[] {
  const reached = new Map(before.map((state) => [nameOf(state), state]));
  const after: State[] = [];
  // The iteration also visits the states that are added on the way.
  for (const { version, applied } of reached.values()) {
    if (applied & returning) {
      after.push({ version, applied: applied ^ returning });
      continue;
    }
    for (const [bit, { request, outcome }] of pending) {
      if (applied & bit) continue;
      const [implied, next] = apply(request, version);
      if (implied !== (outcome === 'unknown' ? 'done' : outcome)) continue;
      const state = { version: next, applied: applied | bit };
      reached.set(nameOf(state), state);
    }
    if (reached.size > MAX_STATES) throw new Error('a history is too large to check');
  }
  return after;
}

function apply(request: ConditionalRequest, version: Version): [Outcome, Version] {
  if (request.kind === 'get') return [textOf(request.seen) === textOf(version) ? 'done' : 'unmet', version];
  if (request.kind !== 'put' && version === null) return ['missing', null];
  if (request.match !== undefined && request.match !== version?.etag) return ['unmet', version];
  switch (request.kind) {
    case 'put':
      return request.isNew && version !== null
        ? ['unmet', version]
        : ['done', { etag: request.etag, metadata: request.metadata }];
    case 'post':
      return ['done', { etag: version!.etag, metadata: request.metadata }];
    case 'truncate':
      return ['done', { etag: request.etag, metadata: version!.metadata }];
    case 'delete':
      return ['done', null];
    case 'test':
      return ['done', version];
  }
}

const textOf = (version: Version): string => (version === null ? '' : `${version.etag} ${version.metadata}`);
const nameOf = ({ version, applied }: State): string => `${textOf(version)} ${applied.toString(32)}`;

function describe({ request, outcome, call, return: end }: ConditionalOperation): string {
  return `  ${call.toFixed(1)}..${end.toFixed(1)} ${JSON.stringify(request)} ${outcome}`;
}
