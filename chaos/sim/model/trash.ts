/** Compares the trash with the model. */
import { isDeepStrictEqual } from 'node:util';
import type { TrashedDisk } from './model.ts';
import type { Run } from './run.ts';

export function mayHaveExpired(run: Run, { keptUntilMs }: TrashedDisk): boolean {
  return run.cluster.time.scheduler.nowMs >= keptUntilMs;
}

/** Drops the entries that have expired from the model. */
export function checkTrash(run: Run): void {
  const { registry, model } = run;
  for (const [id, entry] of model.trash) {
    const { kind, name, labels } = entry.disk;
    const record = registry.recordById(id);
    if (record === null && mayHaveExpired(run, entry)) {
      run.count('expiry from the trash');
      model.trash.delete(id);
    } else if (record === null) run.violate('nothing-removed', `${kind} ${name} (id ${id}) has left the trash early`);
    else if (record.trashed?.name !== name || !isDeepStrictEqual({ ...record.labels, ...labels }, record.labels))
      run.violate('newest-state-wins', `${kind} ${name} (id ${id}) is not in the trash with its name and labels`);
  }
  for (const { id, name } of registry.trashed.records())
    if (!model.trash.has(id)) run.violate('newest-state-wins', `${name} should not be in the trash`);
  if (registry.trash().retentionMs !== model.retentionMs)
    run.violate('newest-state-wins', `the retention is ${registry.trash().retentionMs} ms, not ${model.retentionMs}`);
}
