/** `archipelago backup create --all`. */

import type { SiteBackup, SiteBackupRequest } from '../../../api/backups/site.ts';
import { MAX_PARALLEL } from '../../../api/schedules.ts';
import { ArchipelagoError, plural } from '../../../base/index.ts';
import type { Result } from '../../../terminal/output.ts';
import { warn } from '../../../terminal/output.ts';
import { formatSize } from '../../../terminal/sizes.ts';
import { visible } from '../../../terminal/text.ts';
import type { CommandContext } from '../leaf.ts';
import type { TargetFlags } from './options.ts';
import { runOnTarget } from './runner.ts';

export async function backUpSite(
  call: CommandContext<TargetFlags & { to: string }>,
  request: SiteBackupRequest,
): Promise<Result> {
  const backup = await runOnTarget(call, call.options.to, 'createSite', request, 'Backing up the site');
  warn(backup.warnings);
  return { json: backup, text: report(backup), exitStatus: backup.ok ? 0 : 1 };
}

export function parseParallel(text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  if (/^[1-9]\d*$/.test(text) && Number(text) <= MAX_PARALLEL) return Number(text);
  throw new ArchipelagoError(
    'invalid-argument',
    `--parallel must be a number from 1 to ${MAX_PARALLEL}, not '${text}'`,
  );
}

function report({ run, backups, objects, readBytes, transferredBytes, failures, omitted }: SiteBackup): string {
  const counts = { snapshot: run.snapshots, account: run.accounts, object: objects?.objects };
  const others = Object.entries(counts).flatMap(([noun, count]) => (count ? plural(count, noun) : []));
  const start = `Created ${failures.length > 0 ? 'the incomplete ' : ''}run ${run.id} with`;
  return [
    `${start} ${[plural(backups.length, 'volume'), ...others].join(', ')}: ` +
      `read ${formatSize(readBytes)}, sent ${formatSize(transferredBytes)}.`,
    ...omitted.map((omission) => `Left out ${omission}.`),
    ...failures.map(({ volume, error }) => `Failed: ${volume ?? 'objects'}: ${error.message} (${error.code})`),
  ]
    .map(visible)
    .join('\n');
}
