/** Permanent deletions, with their confirmations and results. */
import type { ComponentChildren } from 'preact';
import { selectionOf } from '../../../../object-client/objects/deletions.ts';
import type { Query } from '../../../../object-client/objects/trash.ts';
import { formatBytes, plural } from '../../../web/format.ts';
import { Dialog, FormDialog, StrongName, showDialog, toastResult } from '../../../web/ui.ts';
import { client } from '../api.ts';
import { type SkippedFile, SkippedTable, withProgress } from './actions.tsx';
import { type DeletedItem, nameOf, trashOf } from './contents.ts';

/** The horizon of the listing on the screen, by bucket. A purge removes nothing that was deleted after it. */
type Horizons = ReadonlyMap<string, string>;

interface Purge {
  readonly bucket: string;
  readonly selection: Query;
}

const everything = (horizons: Horizons) =>
  [...horizons.keys()].map((bucket) => ({ bucket, selection: { prefix: '' } }));

export function confirmDeletion(items: readonly DeletedItem[], horizons: Horizons): void {
  const purges = items.map((item) => ({ bucket: item.bucket, selection: selectionOf(item) }));
  const subject = items.length > 1 ? plural(items.length, 'item') : <StrongName text={nameOf(items[0]!)} />;
  confirm('Delete forever?', <>This removes {subject} from the trash, with all versions.</>, () =>
    purge(purges, horizons, false),
  );
}

/** `bucket` is empty for all buckets. */
export function confirmEmptying(bucket: string, horizons: Horizons): void {
  const body = (
    <>
      This removes the deleted files of {bucket ? <StrongName text={bucket} /> : 'all buckets'}, with their versions.
      Existing and renamed files keep their earlier versions.
    </>
  );
  confirm('Empty the trash?', body, () => purge(everything(horizons), horizons, false));
}

export function confirmVersionDeletion(bucket: string, horizons: Horizons): void {
  const body = (
    <>
      This removes the earlier versions of every file in <StrongName text={bucket} />, and empties its trash. The
      current files stay.
    </>
  );
  confirm('Delete all earlier versions?', body, () => purge(everything(horizons), horizons, true));
}

function confirm(title: string, body: ComponentChildren, run: () => Promise<void>): void {
  showDialog(
    <FormDialog danger title={title} action="Delete forever" onSubmit={run}>
      <p>{body} You cannot undo it.</p>
    </FormDialog>,
  );
}

async function purge(purges: readonly Purge[], horizons: Horizons, hasAllVersions: boolean): Promise<void> {
  const rows: SkippedFile[] = [];
  let [deleted, freedBytes, largeObjects] = [0, 0, 0];
  await withProgress('Deleting', async (report) => {
    // `BUCKET_segments` must follow `BUCKET`, whose deleted files need it.
    for (const { bucket, selection } of purges.toSorted((a, b) => a.bucket.length - b.bucket.length)) {
      const onProgress = (count: number) => report(deleted + count);
      const trash = trashOf(client(), bucket);
      const result = await trash.emptySelected([selection], horizons.get(bucket)!, hasAllVersions, onProgress);
      deleted += result.deleted;
      freedBytes += result.freedBytes;
      largeObjects += result.largeObjects;
      for (const each of result.skipped.values()) rows.push({ ...each, bucket });
    }
  });
  const summary =
    deleted === 0 ? 'Nothing was deleted.' : `Deleted forever. This has freed ${formatBytes(freedBytes)}.`;
  const segments = `the data of ${plural(largeObjects, 'large file')} stays in segments, which other files may need`;
  if (rows.length === 0) return toastResult(summary, largeObjects > 0 ? [segments] : []);
  showDialog(
    <Dialog wide title={`${plural(rows.length, 'item')} not deleted`}>
      <p>{summary}</p>
      <SkippedTable rows={rows} />
    </Dialog>,
  );
}
