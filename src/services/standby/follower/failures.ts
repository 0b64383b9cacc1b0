/** Explains the failure of a transfer, and delays its next attempt. */
import { ArchipelagoError, type Clock, type ErrorBody } from '../../../base/index.ts';
import { DAMAGE_HINT, type Group } from './plan.ts';
import { STORE_FULL, STORE_FULL_HINT, StoreFullError } from './space.ts';

/** The first delay, which doubles with each failure, and the longest. */
const DELAYS_MS = {
  usual: [5000, 15 * 60_000],
  corrupt: [5 * 60_000, 3_600_000],
  /** Each attempt fills the store again. */
  filled: [5 * 60_000, 3_600_000],
} as const;
/** A transfer that has filled the store is repeated early if the store has this much more space than at its start. */
const MORE_SPACE = { factor: 1.25, bytes: 1024 ** 2 };

export interface Failure {
  readonly problem: ErrorBody;
  readonly attempts: number;
  readonly retryMs: number;
  readonly retryAt: string;
  /** The delay ends early when the plan has other backups than these, or when the store has this much space. */
  readonly backups: string | null;
  readonly neededBytes: number;
}

const backupsOf = (group: Group) => group.map(({ header }) => header.id).join();

/** `availableBytes` is the free space of the store before the attempt. */
export function failureOf(
  cause: unknown,
  group: Group,
  previous: Failure | undefined,
  { clock, availableBytes }: { readonly clock: Clock; readonly availableBytes: number | null },
): Failure {
  const { code, message, hint } = ArchipelagoError.from(cause, 'applying a backup');
  // A transfer only reads the target.
  const hasFilled = code === 'no-space' && !(cause instanceof StoreFullError);
  const attempts = 1 + (previous?.attempts ?? 0);
  const [firstMs, maxMs] = DELAYS_MS[hasFilled ? 'filled' : code === 'corrupt' ? code : 'usual'];
  const delayMs = Math.min(maxMs, firstMs * 2 ** (attempts - 1));
  const subject = `volume '${group[0]!.description.name}'${group.length > 1 ? ' and its group' : ''}`;
  const problem = hasFilled
    ? { code, message: `${subject}: ${STORE_FULL}`, hint: STORE_FULL_HINT }
    : { code, message: `${subject}: ${message}`, hint: code === 'corrupt' ? DAMAGE_HINT : hint };
  const moreBytes = hasFilled ? (availableBytes ?? Infinity) * MORE_SPACE.factor + MORE_SPACE.bytes : Infinity;
  return {
    ...{ problem, attempts, retryMs: clock.nowMs() + delayMs },
    retryAt: new Date(clock.wallMs() + delayMs).toISOString(),
    backups: code === 'corrupt' || code === 'not-found' ? backupsOf(group) : null,
    neededBytes: cause instanceof StoreFullError ? cause.neededBytes : moreBytes,
  };
}

export function mayRetry(failure: Failure | undefined, group: Group, nowMs: number, availableBytes: number | null) {
  if (failure === undefined || nowMs >= failure.retryMs || (availableBytes ?? 0) >= failure.neededBytes) return true;
  return failure.backups !== null && failure.backups !== backupsOf(group);
}
