/**
 * Sends admin commands as an impatient operator does: it interrupts one that hangs, and repeats it at another node
 * until the outcome is known. The model is therefore exact after each command, and any later effect of an earlier
 * attempt is a violation.
 */
import type { Contract, OperationId, Output, StreamId } from '../../../src/api/admin.ts';
import type { ClientInput } from '../../../src/api/operation.ts';
import { ArchipelagoError, type ErrorCode } from '../../../src/base/index.ts';
import { eventually, sleep } from '../wait.ts';
import { type Subject, VolumeViolation } from './model.ts';
import type { Operator } from './operator.ts';

type CommandId = Exclude<OperationId, StreamId>;

/** The errors that a fault may cause. Only `timeout` leaves the outcome unknown. */
const TRANSIENT: readonly ErrorCode[] = ['unavailable', 'timeout', 'stale-epoch'];
/** The `conflict` of a stalled command that another has overtaken, such as an earlier attempt. It had no effect. */
const OVERTAKEN = 'was changed while this command was waiting';
/** An acknowledged repetition of these commands voids their earlier attempts, or a late attempt is harmless. */
const INTERRUPTIBLE: readonly CommandId[] = [
  'resizeVolume',
  'snapshotVolume',
  'snapshotGroup',
  'revertVolume',
  'removeVolume',
  'disconnectClients',
  'migrateVolume',
  'checkVolume',
];
export const RETRY_MS = 200;
const MAX_RETRY_MS = 2000;

export interface SendOptions {
  /** The node for the first attempt. */
  readonly via?: string;
  /** Error codes that are a valid outcome. */
  readonly refusals?: readonly ErrorCode[];
  /** The error code of a repetition whose earlier attempt has taken effect. */
  readonly ifRepeated?: ErrorCode;
}

export interface Outcome<Value> {
  /** Null after an error. */
  readonly value: Value | null;
  readonly refusal: ErrorCode | null;
  /** An earlier attempt has an unknown outcome. After a refusal, it may still take effect. */
  readonly isInDoubt: boolean;
}

/** Waits before a repetition. Rapid ones would slow a starting node down, and fill the history. */
export function backOff(failures: number): Promise<void> {
  return sleep(Math.min(failures * RETRY_MS, MAX_RETRY_MS));
}

/** Runs an idempotent command that must succeed. */
export async function command<Id extends CommandId>(
  operator: Operator,
  subject: Subject,
  id: Id,
  input: ClientInput<Contract[Id]>,
  options: Pick<SendOptions, 'via'> = {},
): Promise<Output<Id>> {
  return (await send(operator, subject, id, input, options)).value as Output<Id>;
}

/** Repeats a command until it succeeds, or fails with an error that `options` allows. */
export async function send<Id extends CommandId>(
  operator: Operator,
  subject: Subject,
  id: Id,
  input: ClientInput<Contract[Id]>,
  { via = operator.anyNode(), refusals = [], ifRepeated }: SendOptions,
): Promise<Outcome<Output<Id>>> {
  let isInDoubt = false;
  for (let node = via, failures = 0; ; node = operator.anyNode()) {
    const allowed: readonly ErrorCode[] = isInDoubt && ifRepeated ? [...refusals, ifRepeated] : refusals;
    const result = await sendOnce(operator, subject, id, input, node, allowed);
    if (!(result instanceof ArchipelagoError)) return { value: result, refusal: null, isInDoubt };
    if (allowed.includes(result.code))
      return { value: null, refusal: refusals.includes(result.code) ? result.code : null, isInDoubt };
    isInDoubt ||= result.code === 'timeout';
    await backOff(++failures);
  }
}

/** Returns the response, a transient error or one of `refusals`. */
export function sendOnce<Id extends CommandId>(
  operator: Operator,
  subject: Subject,
  id: Id,
  input: ClientInput<Contract[Id]>,
  node: string,
  refusals: readonly ErrorCode[] = [],
): Promise<Output<Id> | ArchipelagoError> {
  const { site, prng } = operator;
  const isImpatient = !site.isCalm && INTERRUPTIBLE.includes(id) && prng.chance(0.8);
  const signal = isImpatient ? AbortSignal.timeout(1500 + prng.below(2000)) : undefined;
  const request = site.cluster.admin(node).request as (id: Id, input: unknown, options: object) => Promise<Output<Id>>;
  return attempt(operator, subject, `${id} ${JSON.stringify(input)} at ${node}`, refusals, () =>
    request(id, input, { signal }).catch(async (error: unknown) => {
      if (!signal?.aborted) throw error;
      site.count('interruptions');
      await awaitLookup(operator, node);
      throw new ArchipelagoError('timeout', 'the operator has interrupted the command');
    }),
  );
}

/** Records a request and its outcome in the history, and checks its error. */
export async function attempt<Value>(
  operator: Operator,
  subject: Subject,
  description: string,
  refusals: readonly ErrorCode[],
  request: () => Promise<Value>,
): Promise<Value | ArchipelagoError> {
  const { site, retired } = operator;
  retired.signal.throwIfAborted();
  const number = site.count('commands');
  subject.history.add(`[${number}] ${description}`);
  try {
    const value = await site.requests.track(subject, description, request());
    subject.history.add(`[${number}] ok`);
    return value;
  } catch (error) {
    if (!(error instanceof ArchipelagoError)) throw error;
    const failure = `${error.code}: ${error.message}`;
    subject.history.add(`[${number}] ${failure}`);
    if (refusals.includes(error.code)) return error;
    operator.hasRacingAttempts ||= error.code === 'timeout';
    if (!TRANSIENT.includes(error.code) && !(operator.hasRacingAttempts && error.message.includes(OVERTAKEN)))
      throw new VolumeViolation('outcome', subject, `${description} failed with ${failure}`);
    if (site.isCalm) site.report(new VolumeViolation('load', subject, `${description} failed with ${failure}`));
    site.count('transientErrors');
    return error;
  }
}

/**
 * A request is bound to the state of its volume only once its node has looked the volume up. Until then it is like one
 * that has yet to be sent. The lookups precede the responses to later linearizable reads; a revert has two.
 */
async function awaitLookup({ site }: Operator, node: string): Promise<void> {
  const read = () => site.cluster.admin(node).request('trashStatus');
  // A failure means that the node is down or has no quorum yet.
  await eventually(`node ${node} responds`, () =>
    read()
      .then(read)
      .catch(() => sleep(RETRY_MS, null)),
  );
}
