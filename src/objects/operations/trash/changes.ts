/** Moves the trash of a renamed folder, and reverts a file at a full quota. Both need `trashFollowsNames`. */
import { ArchipelagoError, batchesOf } from '../../../base/index.ts';
import type { NamedNumber } from '../../core/moves.ts';
import { MAX_NAME_BYTES } from '../../core/records.ts';
import { CHANGED_AT_ONCE, type FolderRename, type RestorableVersion } from '../../trash/calls.ts';
import type { ContainerContext } from '../containers.ts';
import { confirmAuthorized, enforce, inspectOther, isAllowed } from '../context.ts';
import { allowsEffect, enforceEffect } from '../effects.ts';
import { openNames, policyChange } from '../moves.ts';
import { enforcePossibleWrite } from '../possible-rights.ts';
import { unlessRefused } from '../types.ts';
import { versionContext } from './selection.ts';

const isSupported = ({ core, principal }: ContainerContext) =>
  core.authentication.supports(principal.identity, 'trashFollowsNames');

/**
 * Moves the deleted files whose names the client could move. It must precede the move of the folder's objects, and can
 * be repeated. A recipient must learn nothing about the trash, so there is neither a cursor nor a result.
 */
export async function moveTrash(context: ContainerContext, rename: FolderRename): Promise<void> {
  await enforcePossibleWrite(context, ['s3:PutObject', 's3:DeleteObject']);
  const { core, resource, found } = context;
  if (!found.container?.versions || rename.from === rename.to || !(await isSupported(context))) return;
  const bucket = { account: resource.account, container: resource.container };
  const names = await openNames(context);
  const mayMove = ({ name }: RestorableVersion) => {
    const [source, newName] = [names(name), rename.to + name.slice(rename.from.length)];
    if (newName === '' || Buffer.byteLength(newName) > MAX_NAME_BYTES) return false;
    const target = names(newName);
    // A policy can open old versions, and the client has not named this file.
    const { addsAllow, losesDeny } = policyChange(source, target);
    if (addsAllow || losesDeny) return false;
    return isAllowed(source, 'read') && allowsEffect(source, 'delete') && allowsEffect(target, 'write');
  };
  for await (const rows of deletionsIn(context, rename)) {
    await confirmAuthorized(context);
    // The deletions of one name keep their order if each round moves only the oldest one.
    const queues = [...Map.groupBy(rows.filter(mayMove), ({ name }) => name).values()];
    for (let round = queues; round.length > 0; round = round.filter((queue) => queue.length > 0))
      for (const batch of batchesOf(round, CHANGED_AT_ONCE)) {
        const oldest = batch.map((queue) => queue.pop()!);
        const targets = oldest.map(({ name, version, deletion }) => ({ name, version, marker: deletion!.marker }));
        await core.index.moveDeletions({ ...bucket, ...rename, targets });
      }
  }
}

/** Yields pages that have all deletions of their names, newest first. */
async function* deletionsIn({ core, resource, found }: ContainerContext, { from, to }: FolderRename) {
  const range = { account: resource.account, container: resource.container, prefix: from, deletions: 'all' } as const;
  const belongsToFolder = ({ name, deletion }: RestorableVersion) =>
    deletion!.marker <= found.account!.lastVersion! &&
    !(to.startsWith(from) && name.startsWith(to)) &&
    // A deleted folder with this name was another folder.
    (deletion!.folder?.length ?? Number.POSITIVE_INFINITY) > from.length;
  let rows: RestorableVersion[] = [];
  for (let cursor: string | null = ''; cursor !== null; ) {
    core.origin?.keepAlive();
    const page: Awaited<ReturnType<typeof core.index.restorableVersions>> = await core.index.restorableVersions({
      ...range,
      cursor,
    });
    rows.push(...page.rows.filter((row) => 'name' in row).filter(belongsToFolder));
    cursor = page.next;
    const unfinished = cursor === null ? undefined : rows.at(-1)?.name;
    yield rows.filter(({ name }) => name !== unfinished);
    rows = rows.filter(({ name }) => name === unfinished);
  }
}

/** `from` is an old version of the file, at its present name or a former one. It loses its id. */
export async function revertObject(bucket: ContainerContext, name: string, from: NamedNumber): Promise<void> {
  enforce(bucket, 'administer', 'write-data');
  const source = await versionContext(bucket, from, true);
  for (const effect of ['read-version', 'destroy-version'] as const) enforceEffect(source, effect);
  const target = await inspectOther(bucket, { ...source.resource, name });
  enforceEffect(target, 'write');
  if (source.found.object?.attributes?.tags) {
    enforceEffect(source, 'read-old-tags');
    enforceEffect(target, 'set-tags');
  }
  if (!(await isSupported(bucket)))
    throw new ArchipelagoError(
      'invalid-argument',
      'revert needs feature level 8. The operator must finish the upgrade.',
    );
  unlessRefused(await bucket.core.index.revertObject({ ...target.resource, from }));
}
