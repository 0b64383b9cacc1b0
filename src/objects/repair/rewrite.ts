/**
 * Replaces the log of a damaged object index by one checkpoint that has the surviving records and all that derives from
 * them. The index is not open meanwhile, and the header is written last: after a crash the index is either unchanged or
 * completely repaired.
 */

import type { Generation } from '../../base/index.ts';
import { salvageLog } from '../../mapper/index.ts';
import { commandBatches, doubtOf, expectedLog } from '../../registry/index.ts';
import type { VolumeContext } from '../../volume/index.ts';
import type { ClosedIndex } from '../index/index-owner.ts';
import type { IndexReport } from './findings.ts';
import { type SurveyOptions, surveyIndex } from './survey.ts';

export async function rewriteIndex(
  { blockStore: store, registry, bootId }: Pick<VolumeContext, 'blockStore' | 'registry' | 'bootId'>,
  { record, memory, idle }: ClosedIndex,
  progress: SurveyOptions['progress'],
): Promise<IndexReport> {
  const { id, epoch } = record;
  // GC spares the new pages while this generation is open. After a failure, the next owner closes it.
  const [generation] = (await registry.propose<'openUploads'>({ type: 'openUploads', id, epoch, count: 1 })) as [
    Generation,
  ];
  const takeover = await store.takeOver(id, epoch, false);
  try {
    const rules = {
      volume: id,
      epoch,
      bootId,
      isSelfContained: true,
      isExact: takeover.store.isExact === true,
      expected: expectedLog(record),
    };
    const log = await salvageLog(store, takeover, rules);
    const { table, findings } = await surveyIndex(log, memory, { store, generation, collectsChanges: true, progress });
    const report = findings.report(doubtOf(record));
    if (!report.ok) await table.checkpoint(takeover.store, findings.changes, log.nextSegment);
    // This fails if another node has become the owner, in which case that node may have read the old header.
    for (const generations of commandBatches([generation, ...idle]))
      await registry.propose<'closeGenerations'>({ type: 'closeGenerations', id, epoch, generations });
    return { ...report, repaired: !report.ok };
  } finally {
    await takeover.store.close();
  }
}
