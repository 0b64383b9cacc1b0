/** `archipelago objects usage`. */
import type { Command } from 'commander';
import { ArchipelagoError, plural } from '../../../base/index.ts';
import { ignoreCodes, warningFor } from '../../../object-client/failures.ts';
import { formatLocation, parseLocation } from '../../../object-client/location.ts';
import type { AccountUsage, Usage } from '../../../object-client/objects/trash.ts';
import type { ClientSession } from '../../../object-client/session.ts';
import { table } from '../../../terminal/output.ts';
import { formatSize, sizeWithUnit } from '../../../terminal/sizes.ts';
import { visible } from '../../../terminal/text.ts';
import { addLeaf, type CliSession } from '../leaf.ts';
import { CREDENTIALS, connected } from './session.ts';

export function addUsageCommand(objects: Command, session: CliSession): void {
  addLeaf(objects, session, {
    usage: 'usage [path]',
    summary: 'Show the quota of an account or a bucket, and what the trash takes of it',
    details: `The default is your account. The trash includes all old versions. ${CREDENTIALS}`,
    local: true,
    examples: ['objects usage', 'objects usage object:/demo/plans'],
    async run({ args: [given], clock }) {
      const account = /^object:\/([^/]+)\/?$/.exec(given ?? '')?.[1];
      const location = given === undefined || account !== undefined ? null : parseLocation(given);
      if (location?.name) throw new ArchipelagoError('invalid-argument', `${given} is neither an account nor a bucket`);
      const { accountUsage, Trash } = await import('../../../object-client/objects/trash.ts');
      return connected(clock, async (gateway) => {
        if (location !== null) {
          const { horizon: _, ...status } = await new Trash(gateway, location).status();
          const path = formatLocation(location);
          return { json: { path, ...status }, text: describeUsage(path, status) };
        }
        const path = `object:/${account ?? gateway.account}`;
        const usage = await accountUsage(gateway, account ?? gateway.account);
        return { json: { path, ...usage }, text: bucketTable(usage) + describeUsage(path, usage) };
      });
    },
  });
}

/** For the list of buckets, whose sizes include the trash. Empty without a quota and a trash. */
export async function usageFooter(gateway: ClientSession, account: string): Promise<string> {
  const { accountUsage } = await import('../../../object-client/objects/trash.ts');
  // Recipients of shares and confined keys may list buckets, but not read the usage.
  const usage = await accountUsage(gateway, account).catch(ignoreCodes('forbidden')).catch(warningFor('the quota'));
  if (typeof usage === 'string') return `\n\n${visible(usage)}`;
  if (usage === null || (usage.trashBytes === 0 && (usage.quotaBytes ?? usage.quotaObjects) === null)) return '';
  return `\n\n${describeUsage(`object:/${account}`, usage)}`;
}

function describeUsage(path: string, usage: Usage): string {
  const { usedBytes, usedObjects, quotaBytes, quotaObjects, trashBytes, trashVersions, uploadBytes } = usage;
  const limit = quotaBytes === null ? ', without a size quota' : ` of its quota of ${sizeWithUnit(quotaBytes)}`;
  const uploads = uploadBytes ? `, and unfinished uploads ${sizeWithUnit(uploadBytes)}` : '';
  const parts = `The trash takes ${sizeWithUnit(trashBytes)}${uploads}`;
  const line = `${visible(path)} uses ${sizeWithUnit(usedBytes)}${limit}. ${parts}.`;
  if (quotaObjects === null) return line;
  return `${line}\nIt has ${usedObjects} of ${plural(quotaObjects, 'object')}. The trash takes ${trashVersions}.`;
}

function bucketTable({ buckets }: AccountUsage): string {
  const sizes = ['USED', 'TRASH', 'QUOTA'];
  const rows = buckets.map(({ name, usedBytes, trashBytes, quotaBytes }) => [
    name,
    ...[usedBytes, trashBytes, quotaBytes].map((bytes) => (bytes === null ? '-' : formatSize(bytes))),
  ]);
  return rows.length === 0 ? '' : `${table(['BUCKET', ...sizes], rows, sizes)}\n\n`;
}
