/**
 * Checks the object index in the store, without its owner. The log is read once, so the check sees one point in time
 * while clients continue to write.
 */
import { ArchipelagoError, type Generation, type PageRef, pause } from '../../base/index.ts';
import { type ByteString, decodeHeader, KeyTree, PageCache, type SalvagedLog, salvageLog } from '../../mapper/index.ts';
import { doubtOf, expectedLog, type VolumeRecord } from '../../registry/index.ts';
import type { VolumeContext } from '../../volume/index.ts';
import type { IndexReport } from './findings.ts';
import type { UserRoles } from './manifests.ts';
import { type SurveyOptions, surveyIndex } from './survey.ts';

/**
 * Garbage collection can remove the pages of the checkpoint that is being checked. The check then starts again from the
 * newer one.
 */
const MAX_ATTEMPTS = 8;
/** A log that is read during an append can look damaged. */
const DAMAGED_READS = 3;
const RETRY_MS = 100;
/** A generation that no page has. */
const UNUSED_GENERATION = 0 as Generation;

type CheckContext = Pick<VolumeContext, 'blockStore' | 'bootId' | 'clock'>;

export async function checkIndex(
  context: CheckContext,
  record: VolumeRecord,
  progress: SurveyOptions['progress'],
  roles?: UserRoles,
): Promise<IndexReport> {
  const { blockStore: store, clock } = context;
  for (let attempt = 1; ; attempt++) {
    try {
      const log = await readLog(context, record);
      // Garbage collection removes nothing while the log is damaged.
      const confirm = log.damage === null && {
        confirmMissing: (page: PageRef, from: ByteString) => confirmMissing(context, record, page, from),
      };
      const { findings } = await surveyIndex(log, null, {
        store,
        generation: UNUSED_GENERATION,
        collectsChanges: false,
        progress,
        manifests: roles && { roles, blockStore: store },
        ...confirm,
      });
      return findings.report(doubtOf(record));
    } catch (error) {
      // Lasting damage is a finding, so `corrupt` here is a page that has gone since it was verified.
      const isOvertaken =
        error instanceof ArchipelagoError && (error.code === 'corrupt' || error.code === 'unavailable');
      if (!isOvertaken || attempt === MAX_ATTEMPTS) throw error;
      await pause(clock, RETRY_MS);
    }
  }
}

async function readLog({ blockStore, bootId, clock }: CheckContext, record: VolumeRecord): Promise<SalvagedLog> {
  const rules = {
    volume: record.id,
    bootId,
    isSelfContained: true,
    isExact: blockStore.kind === 'rados',
    expected: expectedLog(record),
  };
  for (let reads = 1; ; reads++) {
    const log = await salvageLog(blockStore, await blockStore.readLog(record.id), rules);
    if (log.damage === null || reads === DAMAGED_READS) return log;
    await pause(clock, RETRY_MS);
  }
}

/** Confirms that a missing page is damage: the newest checkpoint must still refer to it. */
async function confirmMissing(
  { blockStore }: CheckContext,
  { id }: VolumeRecord,
  page: PageRef,
  from: ByteString,
): Promise<void> {
  const header = await blockStore.readHeader(id);
  if (
    await new KeyTree(blockStore, new PageCache(), header && decodeHeader(header, id).header.root).leadsTo(page, from)
  )
    return;
  throw new ArchipelagoError(
    'unavailable',
    'garbage collection removed the checkpoint of the object index during the check',
    { hint: 'try again' },
  );
}
