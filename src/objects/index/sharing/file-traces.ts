/** Follows an old version through later overwrites and moves to the place where its file is now, or was deleted. */
import type { Table } from '../../../mapper/index.ts';
import { next, type ObjectKey, objectKey } from '../../core/keys.ts';
import type { NamedNumber } from '../../core/moves.ts';
import type { DeletionFields, ObjectRecord } from '../../core/records.ts';
import { numberOf } from '../../core/versions.ts';
import { objectOf } from '../../object-codec.ts';
import { historyKey, oldVersionOf, versionKey } from '../../version-codec.ts';
import type { Step } from '../step.ts';

/** Bounds the work for one version: each move takes a page. */
const MAX_PAGES = 1000;
const PAGE_ENTRIES = 100;

export interface FileTrace {
  /** The last name of the file in its bucket. */
  readonly key: ObjectKey;
  /** The marker with which the file has left that name, if it has. */
  readonly marker: DeletionFields | null;
  /** Without a marker: the first upload id of the current object. */
  readonly file?: string | undefined;
  /** The file may have been hidden since: its move has no target, or it has more later versions than a trace reads. */
  readonly isIncomplete?: true;
}

export const fileOf = (record: ObjectRecord | null): string | undefined => record?.firstUpload ?? record?.upload;

/** A step cannot scan, so this must precede it. */
export async function traceFile(table: Table, start: ObjectKey, version: number): Promise<FileTrace> {
  const { account, container } = start;
  let at: NamedNumber = { name: start.name, version };
  for (let pages = 0; pages < MAX_PAGES; pages++) {
    const key = { account, container, name: at.name };
    // The current object is read first, so that the step notices a move that the scan has missed.
    const file = fileOf(objectOf(await table.get(objectKey(key))));
    const range = { from: historyKey(key), to: next(versionKey(key, at.version)) };
    const page = await table.scan({ ...range, limit: pages === 0 ? 2 : PAGE_ENTRIES, reverse: true });
    const versions = page.entries.flatMap((entry) => oldVersionOf(entry) ?? []);
    const end = versions.find(({ isMarker, movedTo }) => isMarker || movedTo);
    // Version 0.7.0 has recorded no target for a move to another bucket.
    if (end?.isMoved && end.readers) return { key, marker: null, isIncomplete: true };
    if (end?.isMarker) return { key, marker: end };
    if (end === undefined && (page.next === null || versions.length < page.entries.length))
      return { key, marker: null, file };
    at = end?.movedTo ?? { name: at.name, version: versions.length > 0 ? numberOf(versions.at(-1)!) + 1 : at.version };
  }
  return { key: start, marker: null, isIncomplete: true };
}

/** Whether the file has left its name since the trace, and perhaps its share with it. */
export function isOutdated(step: Step, { key, marker, file, isIncomplete }: FileTrace): boolean {
  if (marker !== null || isIncomplete) return false;
  return fileOf(objectOf(step.original(objectKey(key)))) !== file;
}
