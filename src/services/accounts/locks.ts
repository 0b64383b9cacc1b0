/** Keeps a purge from removing part of an account whose locked versions would have to stay. */
import { ArchipelagoError, plural } from '../../base/index.ts';
import type { IndexCaller } from '../../objects/index.ts';

/** Throws if one of the containers has locked versions. The error says until when. */
export async function refuseLocked(files: IndexCaller, account: string, containers: AsyncIterable<string>) {
  const locked: string[] = [];
  let [versions, legalHolds, untilMs] = [0, 0, 0];
  for await (const container of containers) {
    const before = versions;
    for (let from: string | null | undefined; from !== null; ) {
      const page = await files('surveyLocks', { account, container, ...(from !== undefined && { from }) });
      versions += page.versions;
      legalHolds += page.legalHolds;
      untilMs = Math.max(untilMs, page.untilMs);
      from = page.next;
    }
    if (versions > before) locked.push(container);
  }
  if (versions === 0) return;
  const others = locked.length > 1 ? ` and ${plural(locked.length - 1, 'other')}` : '';
  const reasons = [
    ...(untilMs > 0 ? [`the last retention ends at ${new Date(untilMs).toISOString()}`] : []),
    ...(legalHolds > 0 ? [`a legal hold is on ${plural(legalHolds, 'version')}`] : []),
  ];
  const where = `${plural(versions, 'version')} in container '${locked[0]}'${others}`;
  throw new ArchipelagoError(
    'conflict',
    `account '${account}' cannot be purged, because object lock protects ${where}: ${reasons.join(', and ')}`,
    { hint: 'wait for the retention to end; an S3 client can remove legal holds and bypass governance retention' },
  );
}
