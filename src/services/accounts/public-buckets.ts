/** Marks the public buckets of a list. */
import { ArchipelagoError, type Clock, forEachBounded, type Log, withTimeout } from '../../base/index.ts';
import { type IndexCaller, lookUpPublicAccess, objectCalls } from '../../objects/control-process.ts';

const PARALLEL_LOOKUPS = 8;
/** `top` and the dashboard repeat their lookups every few seconds. */
const LOG_EVERY_MS = 60_000;

/** Returns a flag for each bucket. It is null if the lookup has failed or taken too long. */
export type PublicFlags = (buckets: readonly { account: string; name: string }[]) => Promise<(boolean | null)[]>;

export function publicFlags(
  files: IndexCaller,
  { clock, log }: { clock: Clock; log: Log },
  timeoutMs: number,
): PublicFlags {
  const index = objectCalls(files);
  let loggedMs = Number.NEGATIVE_INFINITY;
  const report = (error: unknown, bucket?: string): null => {
    if (clock.nowMs() - loggedMs < LOG_EVERY_MS) return null;
    loggedMs = clock.nowMs();
    const { code, message } = ArchipelagoError.from(error, 'reading the object index');
    log.warn({ bucket, code, error: message }, 'the lookup of public access has failed');
    return null;
  };
  return async (buckets) => {
    const flags: (boolean | null)[] = buckets.map(() => null);
    let isOver = false;
    const lookups = forEachBounded(buckets.entries(), PARALLEL_LOOKUPS, async ([place, { account, name }]) => {
      // One damaged policy must not hide the other buckets.
      if (!isOver)
        flags[place] = await lookUpPublicAccess(index, account, name).catch((error) =>
          report(error, `${account}/${name}`),
        );
    });
    await withTimeout(lookups, timeoutMs, clock).catch((error: unknown) => {
      report(error);
      isOver = true;
    });
    return [...flags];
  };
}
