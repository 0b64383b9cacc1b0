/** Ensures that a node accesses the target that the admin meant. A path can mean another directory in each process. */

import { refuseUnmountedTarget } from '../../backup/target/directory-root.ts';
import { ArchivedError, hasCode, KeyError } from '../../backup/target/errors.ts';
import { parseLocation } from '../../backup/target/location.ts';
import type { Target } from '../../backup/target/target.ts';
import { ArchipelagoError, isSystemError } from '../../base/index.ts';
import { resolvedPath } from '../../daemon/layout.ts';
import { mounts } from '../../integrations/host-device/mounts.ts';
import { quoted } from '../../terminal/text.ts';
import type { TargetCall, TargetReference } from './methods.ts';

/** The sources of the bind mounts for PrivateTmp and ProtectHome. */
const SANDBOX_ROOT = /\/systemd-private-|\/systemd\/inaccessible\//;

export async function checkTarget(target: Target, reference: TargetReference): Promise<void> {
  if (reference.id === undefined) return;
  const id = await target.identity.read().catch((error: unknown) => {
    if (hasCode(error, 'not-found')) return null;
    throw error;
  });
  if (id === reference.id) return;
  const remedy =
    parseLocation(reference.location).kind === 'directory'
      ? 'any voter can become the leader, so mount the same directory at this path on all hosts, or use S3'
      : 'give all nodes the same S3 endpoint';
  const problem = id === null ? 'is missing or empty' : 'is not the one with which the schedule was created';
  throw new ArchipelagoError(id === null ? 'not-found' : 'conflict', `the target ${target.name} ${problem}`, {
    hint:
      `${remedy}; if the target was replaced, run \`archipelago schedule update\` with --to, ` +
      'or on a standby `standby stop` and `standby follow`',
  });
}

export async function checkLocation(text: string): Promise<void> {
  const location = parseLocation(text);
  if (location.kind !== 'directory') return;
  const path = resolvedPath(location.path);
  const mount = (await mounts()).findLast((each) => `${path}/`.startsWith(`${each.path}/`));
  // systemd deletes a private /tmp, with any backups in it, when the service stops.
  if (mount !== undefined && SANDBOX_ROOT.test(mount.root))
    throw new ArchipelagoError('invalid-argument', `the sandbox of the systemd service hides ${path}`, {
      hint: 'use a directory below /mnt, /srv or /var/backups',
    });
  await refuseUnmountedTarget(path);
}

/** Names the node in an error. The usual hints about access assume the shell of a user, so it replaces them. */
export function explainFailure(cause: unknown, call: TargetCall): ArchipelagoError {
  const error = ArchipelagoError.from(cause, 'accessing the target');
  const isRefused = error.code === 'forbidden' || isSystemError(error.cause, 'EROFS');
  const message = `node ${call.node.name}: ${error.message}`;
  if (!isRefused) return ArchipelagoError.fromBody({ ...error.toBody(), message });
  // In the admin API, `forbidden` is about the caller's token.
  return new ArchipelagoError('io-error', message, { hint: accessHint(error, call) });
}

function accessHint(error: ArchipelagoError, { node, target }: TargetCall): string {
  if (error instanceof ArchivedError) return error.hint!;
  if (error instanceof KeyError) {
    if ((target.key ?? target.access?.keyFile) !== undefined) return error.hint!;
    const command = target.id === undefined ? 'pass' : 'run `archipelago schedule update` with';
    return `${command} --key-file, or put the key file into ${node.keysDirectory}, readable for the node`;
  }
  const location = parseLocation(target.location);
  if (location.kind === 's3')
    return (
      `the node takes its S3 credentials and endpoint from ${node.credentialsFile}, ` +
      'or from its own AWS_* environment'
    );
  if (isSystemError(error.cause, 'EROFS'))
    return 'mount the directory read-write; a confined node cannot write to /usr, /boot or /etc';
  const uid = process.getuid?.();
  return (
    `the directory must exist and belong to the node's user, with all its files; that user needs the same uid on all ` +
    `hosts. If the directory holds only this target, run \`chown -R ${uid} ${quoted(location.path)}\``
  );
}
