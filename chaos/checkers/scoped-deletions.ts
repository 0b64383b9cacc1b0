/**
 * Verifies each deletion of a scoped GC cycle against a scan of all records: no map may name the object or page, and
 * its generation must be closed. Does not verify the maps that are damaged.
 */
import { ArchipelagoError, type Generation } from '../../src/base/index.ts';
import type { BlockStore } from '../../src/blocker/index.ts';
import { visitJournalReferences } from '../../src/mapper/core/journal-references.ts';
import type { GcCycle } from '../../src/mapper/gc/collector.ts';
import { decodeHeader, PageWalk } from '../../src/mapper/index.ts';
import { recordVisitor, TableWalk } from '../../src/mapper/table/core/walk.ts';
import { logOf, openGenerationsOf } from '../../src/registry/generations.ts';
import { expectedLog, type VolumeRecord } from '../../src/registry/index.ts';
import { Violation } from './checker.ts';

/** Must be called before the cycle runs. `records` returns the whole registry. `report` may throw. */
export function checkScopedDeletions(
  cycle: GcCycle,
  records: () => readonly VolumeRecord[],
  report: (violation: Violation | null) => void,
): void {
  const context = cycle['context'];
  const remove = context.remove.bind(context);
  context.remove = async (kind, names) => {
    if (names.length === 0) return;
    for (const record of records()) {
      const named = await namesOf(context.options.store, record);
      const open = openGenerationsOf(record);
      const live = names.find(
        ({ generation, index }) => named.has(`${kind} ${generation}/${index}`) || open.includes(generation),
      );
      if (live === undefined) continue;
      const message =
        `a scoped cycle deletes ${kind} ${live.generation}/${live.index}, ` +
        `which a full scan keeps for '${record.name}'`;
      report(new Violation('scoped-deletions', message));
    }
    report(null);
    await remove(kind, names);
  };
}

async function namesOf(store: BlockStore, record: VolumeRecord): Promise<Set<string>> {
  const named = new Set<string>();
  const object = (generation: Generation, index: number) => void named.add(`object ${generation}/${index}`);
  const page = ({ generation, sequence }: { generation: Generation; sequence: number }) =>
    named.add(`page ${generation}/${sequence}`).size > 0;
  const isTable = record.kind === 'table';
  const walk = isTable ? new TableWalk(page, object) : new PageWalk({ page, object });
  const id = logOf(record);
  try {
    const log = record.kind === 'snapshot' ? null : await store.readLog(id);
    const header = log?.header ? decodeHeader(log.header, id).header : null;
    // The root in the record is outdated if a header was lost.
    if (header !== null || expectedLog(record) === null) walk.add(header === null ? record.root : header.root);
    const visitKeys = isTable ? recordVisitor(store, id, object) : undefined;
    visitJournalReferences(log?.segments ?? [], id, header?.segment ?? 0, object, visitKeys);
    for (let next = walk.next(); next !== null; next = walk.next())
      walk.supply(next as never, await store.readPage(next.generation, next.sequence));
  } catch (error) {
    // The map is damaged, or was removed or superseded meanwhile. What was read until then still counts.
    if (!(error instanceof ArchipelagoError)) throw error;
  }
  return named;
}
