/** The versions of a file, including those that its moves have left at former names. */
import type { Container } from '../container.ts';
import { ignoreCodes } from '../failures.ts';
import { deletionHeaders, newDeletionId } from './deletions.ts';
import { type ObjectView, versionPages } from './list.ts';

export const MAX_VERSIONS = 10_000;

export interface FileVersion extends ObjectView {
  /** It belongs to a file that was deleted or moved away before this one got the name. */
  readonly isOfOtherFile?: boolean;
  /** The versions with the same content that its moves have left at former names, newest first. */
  readonly sources?: readonly ObjectView[];
}

const keyOf = ({ name, versionId }: ObjectView) => `${versionId}/${name}`;

/**
 * Returns them newest first, without delete markers. A move adds no version to the list: its target stands for its
 * source, with the time of the content.
 */
export async function listHistory(bucket: Container, name: string): Promise<FileVersion[]> {
  const versions = new Map<string, FileVersion>();
  /** By the key of the target. */
  const sources = new Map<string, ObjectView>();
  let isOfOtherFile = false;
  for await (const page of versionPages(bucket, name)) {
    for (const version of page) {
      if (version.kind === 'delete-marker') isOfOtherFile = true;
      else versions.set(keyOf(version), { ...version, isOfOtherFile });
    }
    if (versions.size >= MAX_VERSIONS) break;
  }
  // The loop also visits the versions that it adds, or adds again.
  for (const [key, { movedFrom, etag, isOfOtherFile }] of versions) {
    if (movedFrom === undefined || isOfOtherFile || versions.size >= MAX_VERSIONS) continue;
    // A policy may hide the former name.
    const run = (await listRun(bucket, movedFrom).catch(ignoreCodes('forbidden'))) ?? [];
    const [first] = run;
    if (first?.versionId === movedFrom.versionId || (first?.versionId === 'null' && first.etag === etag))
      sources.set(key, first);
    for (const version of run) {
      versions.delete(keyOf(version));
      versions.set(keyOf(version), version);
    }
  }
  const sourcesOf = (version: ObjectView): ObjectView[] => {
    const source = sources.get(keyOf(version));
    return source === undefined ? [] : [source, ...sourcesOf(source)];
  };
  const moved = new Set(Array.from(sources.values(), keyOf));
  return [...versions.values()]
    .map((version) => ({ ...version, latest: version.latest === true && version.name === name }))
    .filter((version) => version.latest || !moved.has(keyOf(version)))
    .map((version) => ({ ...version, sources: sourcesOf(version) }))
    .map((version) => ({ ...version, modifiedAt: (version.sources.at(-1) ?? version).modifiedAt! }))
    .sort((a, b) => Number(b.latest) - Number(a.latest) || Date.parse(b.modifiedAt) - Date.parse(a.modifiedAt));
}

/** Deletes an earlier version for good, also at its former names, where it would be charged instead. */
export async function deleteVersion(bucket: Container, version: FileVersion): Promise<void> {
  // With the id of a deletion, the segments of a large object go too.
  const headers = deletionHeaders(newDeletionId());
  for (const { name, versionId } of [version, ...(version.sources ?? [])])
    await bucket.delete(name, versionId!, headers);
}

/** Lists from a version down to the next delete marker, below which the name belonged to another file. */
async function listRun(bucket: Container, { name, versionId }: NonNullable<ObjectView['movedFrom']>) {
  const run: ObjectView[] = [];
  for await (const page of versionPages(bucket, name, String(Number(versionId) + 1)))
    for (const version of page) if (version.kind === 'delete-marker' || run.push(version) === MAX_VERSIONS) return run;
  return run;
}
