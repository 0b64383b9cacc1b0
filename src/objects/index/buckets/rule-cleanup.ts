/** Removes a name from the ACLs and policies of all containers. No index lists them by name, so this is a scan. */
import type { Clock } from '../../../base/index.ts';
import { configurationOf } from '../../buckets/records.ts';
import { containerOf } from '../../codec.ts';
import { aclOf } from '../../core/headers.ts';
import { configurationKey, containerKey, prefixEnd } from '../../core/keys.ts';
import type { ContainerRecord, Headers } from '../../core/records.ts';
import { type TenantName, withoutAclEntries, withoutPrincipals } from '../../policy/removed-principals.ts';
import type { ContainerName } from '../../sharing/records.ts';
import { changeContainer } from '../container-changes.ts';
import type { ObjectService } from '../object-service.ts';
import { noteRevocation } from '../revocations.ts';
import type { Step } from '../step.ts';
import { changeConfiguration } from './bucket-steps.ts';

const CONTAINERS = containerKey('', '').subarray(0, 1);
const CONTAINERS_AT_ONCE = 500;

export interface RuleCleanup extends TenantName {
  /** The `next` of the previous page, or null for the first. */
  readonly from: string | null;
}

/** Handles one page of containers. `confirm` precedes the first change, and may throw. */
export async function revokeRules(
  { options: { table }, steps, clock }: ObjectService,
  { from, ...name }: RuleCleanup,
  confirm: () => Promise<void>,
): Promise<{ next: string | null }> {
  const start = from === null ? CONTAINERS : Buffer.from(from, 'base64');
  const { entries, next } = await table.scan({ from: start, to: prefixEnd(CONTAINERS), limit: CONTAINERS_AT_ONCE });
  const affected: ContainerName[] = [];
  for (const entry of entries) {
    const [account = '', container = ''] = Buffer.from(entry.key).toString('utf8', 1).split('\0');
    const [place, record] = [{ account, container }, containerOf(entry)!];
    const policy = record.configurations?.policy && configurationOf(await table.get(policyKey(place)))?.text;
    if (aclChange(record, name) !== null || (policy && withoutPrincipals(policy, name) !== policy))
      affected.push(place);
  }
  if (affected.length > 0) await confirm();
  for (const place of affected) {
    const keys = [containerKey(place.account, place.container), policyKey(place)];
    await steps.run(null, keys, (step) => removeName(step, clock, place, name));
  }
  return { next: next && Buffer.from(next).toString('base64') };
}

const policyKey = (place: ContainerName) => configurationKey('policy', place);

function aclChange({ headers }: ContainerRecord, name: TenantName): Headers | null {
  const changes = (['read', 'write'] as const).flatMap((action) => {
    const before = aclOf(headers, action);
    const after = withoutAclEntries(before, name);
    return after.length === before.length ? [] : [[`x-container-${action}`, after.join(',')]];
  });
  return changes.length === 0 ? null : Object.fromEntries(changes);
}

function removeName(step: Step, clock: Clock, place: ContainerName, name: TenantName): void {
  const record = containerOf(step.get(containerKey(place.account, place.container)));
  if (record === null) return;
  const headers = aclChange(record, name);
  if (headers !== null) changeContainer(step, clock, { ...place, headers, mayCreate: false });
  const stored = configurationOf(step.get(policyKey(place)));
  // A lost policy admits no request, and must stay lost.
  if (!stored?.text || stored.revision !== record.configurations?.policy) return;
  const text = withoutPrincipals(stored.text, name);
  if (text === stored.text) return;
  changeConfiguration(step, { ...place, kind: 'policy', text });
  noteRevocation(step, clock, place, 'policy');
}
