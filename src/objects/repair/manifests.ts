/**
 * Lists the dynamic manifests that reach more than their writers may read. Version 0.4.0 stored them without a check,
 * and a writer can also lose a right later. They are no damage, and a repair leaves them.
 */
import { ArchipelagoError } from '../../base/index.ts';
import { type ByteString, toByteString, toText } from '../../mapper/index.ts';
import type { UserRecord } from '../auth/authentication.ts';
import { MANIFEST_HEADER, parseDynamicManifest } from '../core/manifests.ts';
import type { ObjectRecord } from '../core/records.ts';
import { idOf } from '../core/versions.ts';
import { parseStoredPolicy } from '../operations/policy-lookups.ts';
import type { Policy } from '../policy/policy.ts';
import { mayReadPrefix } from '../policy/prefixes.ts';
import { nearestShare, type SharedPath } from '../sharing/paths.ts';
import type { SurvivingRecords } from './records.ts';
import type { RebuildStep, StepContext } from './step.ts';

/** By `ACCOUNT:USER`. */
export type UserRoles = Readonly<Record<string, UserRecord['role']>>;

export function manifestsStep({ records, findings }: StepContext, roles: UserRoles): RebuildStep {
  const pending: { names: readonly ByteString[]; record: ObjectRecord; isOld: boolean }[] = [];
  /** Neighboring manifests usually have their segments in one container. */
  let last: { path: string; rules: Awaited<ReturnType<typeof readRules>> } | null = null;

  async function isWithinRights(account: string, { writer, headers }: ObjectRecord): Promise<boolean> {
    const segments = parseDynamicManifest(headers[MANIFEST_HEADER]!);
    const identity = writer === undefined ? null : identityOf(writer, roles[writer]);
    // An owner can replace every access rule of the account.
    if (segments === null || identity?.isOperator || (identity?.account === account && !identity.isMember)) return true;
    const { container, prefix } = segments;
    const path = `${account}/${container}`;
    if (last?.path !== path) last = { path, rules: await readRules(records, account, container) };
    if (last.rules === null) return false;
    const { shares, ...found } = last.rules;
    const share = nearestShare(prefix, (name) => shares.find((each) => each.name === name));
    const request = {
      principal: { identity, temporaryUrl: null, referer: undefined },
      resource: { account, container, name: prefix },
      found: { ...found, object: null, sharing: { share, link: '', namesReader: false } },
    };
    const below = shares.filter(({ name }) => name.startsWith(prefix));
    return mayReadPrefix(request, prefix, below);
  }

  async function catchUp(): Promise<void> {
    for (const { names, record, isOld } of pending.splice(0)) {
      if (await isWithinRights(toText(names[0]!), record)) continue;
      findings.suspectManifest({
        path: toText(names.slice(0, 3).join('/')),
        version: isOld ? String(idOf(record)) : null,
        segments: record.headers[MANIFEST_HEADER]!,
        writer: record.writer ?? null,
        writerRemoved: record.writer !== undefined && roles[record.writer] === undefined,
      });
    }
  }

  return {
    visit({ kind, names, value }) {
      if ((kind === 'o' || kind === 'v') && 'headers' in value && value.headers[MANIFEST_HEADER])
        pending.push({ names, record: value, isOld: kind === 'v' });
    },
    catchUp,
    finish: catchUp,
  };
}

/** The role of a removed user is unknown, so it counts as the lowest. */
function identityOf(writer: string, role: UserRecord['role'] = 'member') {
  const [account = '', user = ''] = writer.split(':');
  return { account, user, keyId: '', isOperator: role === 'operator', isMember: role === 'member' };
}

/** Returns null if the container's policy is lost. */
async function readRules(records: SurvivingRecords, account: string, name: string) {
  const names = [account, name].map((each) => toByteString(Buffer.from(each)));
  const container = (await records.get('c', names))?.value ?? null;
  let policy: Policy = { statements: [] };
  try {
    if (container?.configurations?.policy !== undefined)
      policy = parseStoredPolicy((await records.get('k', ['policy', ...names]))?.value.text ?? '');
  } catch (error) {
    if (error instanceof ArchipelagoError && error.code === 'corrupt') return null;
    throw error;
  }
  const shares: SharedPath[] = [];
  for await (const { value } of records.all('p', `${names.join('\0')}\0`)) if ('grants' in value) shares.push(value);
  return { account: (await records.get('a', names.slice(0, 1)))?.value ?? null, container, policy, shares };
}
