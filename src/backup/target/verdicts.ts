/** Markers in the target for the backups whose last verification has failed, so that a listing reads no chunk. */
import { EMPTY, forEachBounded } from '../../base/index.ts';
import { DAMAGED, listNames, MANIFESTS } from './format.ts';
import type { Target } from './target.ts';

const PARALLEL_CHANGES = 8;
const PREFIX = 'backup-';

/** The other markers of that directory name chunk files. */
export const isVerdictMarker = (name: string) => name.startsWith(PREFIX);

const idsIn = (markers: Iterable<string>) =>
  [...markers].filter(isVerdictMarker).map((name) => name.slice(PREFIX.length));

const keyOf = (id: string) => `${DAMAGED}/${PREFIX}${id}`;

export async function listDamagedBackups(target: Target): Promise<Set<string>> {
  return new Set(idsIn(await listNames(target, DAMAGED)));
}

/** Writes only the changes against `markers`. */
export async function recordVerdicts(
  target: Target,
  markers: Iterable<string>,
  verdicts: readonly { readonly id: string; readonly ok: boolean }[],
  report: () => void,
): Promise<void> {
  const damaged = new Set(idsIn(markers));
  const changed = verdicts.filter(({ id, ok }) => ok === damaged.has(id));
  if (changed.length === 0) return;
  await forEachBounded(changed, PARALLEL_CHANGES, ({ id, ok }) => {
    report();
    return ok ? target.remove(keyOf(id)) : target.write(keyOf(id), EMPTY);
  });
  await target.sync(DAMAGED);
}

/** Removes the markers of backups that no longer exist. */
export async function removeStaleVerdicts(
  target: Target,
  markers: Iterable<string>,
  report: () => void,
): Promise<void> {
  for (const id of idsIn(markers)) {
    report();
    if ((await target.stat(`${MANIFESTS}/${id}`)) === null) await target.remove(keyOf(id));
  }
}
