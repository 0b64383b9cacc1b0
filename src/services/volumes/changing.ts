/** Repeats the attempts to change a volume while its ownership moves, or while other commands come first. */
import { ArchipelagoError, pause } from '../../base/index.ts';
import {
  type ClusterAccess,
  CONTENTION_TIMEOUT_MS,
  mayRepeat,
  OWNER_TIMEOUT_MS,
  RETRY_MS,
} from '../../cluster/cluster-access.ts';
import type { BoundType, Command, CommandValues, VolumeRecord } from '../../registry/index.ts';
import { VolumeChange } from './volume-change.ts';

export interface ChangeRequest {
  /** A name or `id:42`, or a lookup that includes a read barrier. */
  readonly volume: string | (() => Promise<VolumeRecord>);
  /** Aborts when the client has left. */
  readonly signal?: AbortSignal | undefined;
  /** Such a change is not repeated for another volume of the same name, or after it was overtaken in a stall. */
  readonly discardsData?: boolean;
  /** Saves the lookup for the first attempt. */
  readonly first?: VolumeRecord | undefined;
  /** How long attempts may fail while the volume stays as it is. */
  readonly timeoutMs?: number;
  /** Selects the errors to retry. A failed lookup is final. */
  readonly retryOn?: (error: ArchipelagoError) => boolean;
}

/** `attempt` must end with the commit of the change, because an error that follows may repeat it. */
// biome-ignore lint/complexity/noExcessiveCognitiveComplexity: this function is older than the limit.
export async function changeVolume<Result>(
  cluster: ClusterAccess,
  request: ChangeRequest,
  attempt: (change: VolumeChange) => Promise<Result>,
): Promise<Result> {
  const { volume, signal, discardsData = false, timeoutMs = OWNER_TIMEOUT_MS, retryOn = mayRepeat } = request;
  const { clock } = cluster;
  const lookUp = typeof volume === 'string' ? () => cluster.find(volume) : volume;
  const first = request.first ?? (await lookUp());
  const latestMs = clock.nowMs() + CONTENTION_TIMEOUT_MS;
  let deadlineMs = clock.nowMs() + timeoutMs;
  let endTurn: (() => void) | undefined;
  try {
    for (let record = first; ; record = await lookUp()) {
      if (discardsData && record.id !== first.id) throw overtakenError(first);
      const change = new VolumeChange(cluster, record, signal);
      try {
        return await attempt(change);
      } catch (cause) {
        const error = ArchipelagoError.from(cause, 'changing a volume');
        if (!retryOn(error) || (cluster.isStranded && !isStale(error))) throw cause;
        if (isStale(error)) await cluster.barrier();
        if (discardsData && error.code !== 'unavailable' && change.wasOvertaken)
          throw isStale(error) ? overtakenError(first) : cause;
        const hasLostRace = isStale(error) && change.isOutdated;
        if (clock.nowMs() >= (hasLostRace ? latestMs : deadlineMs)) throw cause;
        if (hasLostRace) {
          endTurn ??= await cluster.retries.waitForTurn(record.id);
          deadlineMs = clock.nowMs() + timeoutMs;
        } else await pause(clock, RETRY_MS);
      }
    }
  } finally {
    endTurn?.();
  }
}

/** Makes a change that is one registry command. */
export function proposeChange<Type extends BoundType>(
  cluster: ClusterAccess,
  request: Pick<ChangeRequest, 'volume' | 'first' | 'signal'>,
  commandFor: (record: VolumeRecord) => Command & { type: Type },
): Promise<CommandValues[Type]> {
  return changeVolume(cluster, { ...request, retryOn: isStale }, (change) =>
    change.propose<Type>(commandFor(change.record)),
  );
}

export function isStale({ code }: ArchipelagoError): boolean {
  return code === 'stale-epoch';
}

function overtakenError({ kind, name }: VolumeRecord): ArchipelagoError {
  return new ArchipelagoError('conflict', `${kind} '${name}' was changed while this command was waiting`, {
    hint: 'the command had no effect; repeat it if it still applies',
  });
}
