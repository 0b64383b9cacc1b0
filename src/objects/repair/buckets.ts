/** Checks bucket claims and configurations against the records of their containers. */
import { type ByteString, toByteString, toText } from '../../mapper/index.ts';
import { claimEntry, configurationEntry, LOST } from '../buckets/records.ts';
import type { ConfigurationKind, ContainerRecord } from '../core/records.ts';
import type { IndexRecord, RecordOf, SurvivingRecords } from './records.ts';
import type { RebuildStep, StepContext } from './step.ts';

const CONFIGURATION_KINDS = [
  'cors',
  'lifecycle',
  'lifecycleTrash',
  'policy',
  'tags',
] as const satisfies ConfigurationKind[];

/** Returns the fields with which a rebuilt container keeps its surviving claim and configurations. */
export async function bucketFieldsOf(
  records: SurvivingRecords,
  [account = '', container = '']: readonly ByteString[],
): Promise<Pick<ContainerRecord, 'hasClaim' | 'configurations' | 'versioning'>> {
  const configurations: Partial<Record<ConfigurationKind, string>> = {};
  for (const kind of CONFIGURATION_KINDS) {
    const stored = await records.get('k', [kind, account, container]);
    // The revision of a lost configuration must match no stored one.
    if (stored !== null) configurations[kind] = stored.value.revision || 'lost';
  }
  const hasClaim = (await records.get('b', [container]))?.value === toText(account);
  return {
    configurations,
    ...(hasClaim && { hasClaim }),
    ...(configurations.lifecycleTrash && { versioning: 'enabled' }),
  };
}

export function bucketsStep(context: StepContext): RebuildStep {
  const pending: IndexRecord[] = [];
  const catchUp = async () => {
    for (const record of pending.splice(0)) {
      if (record.kind === 'b') await checkClaim(context, record);
      else if (record.kind === 'c') await checkContainer(context, record);
      else if (record.kind === 'k') await checkConfiguration(context, record);
    }
  };
  return { visit: (record) => void ('bck'.includes(record.kind) && pending.push(record)), catchUp, finish: catchUp };
}

async function checkClaim({ records, findings }: StepContext, { key, names, value }: RecordOf<'b'>): Promise<void> {
  const container = await containerAfterRepair(records, [toByteString(Buffer.from(value)), names[0]!]);
  if (!container?.hasClaim) findings.remove(key, `the claim of bucket ${toText(names[0]!)} belongs to no container`);
}

async function checkConfiguration({ records, findings }: StepContext, { key, names }: RecordOf<'k'>): Promise<void> {
  const [kind, ...place] = names as [ConfigurationKind, ByteString, ByteString];
  if ((await containerAfterRepair(records, place))?.configurations?.[kind] === undefined)
    findings.remove(key, `the ${kind} configuration of ${toText(place.join('/'))} belongs to no container`);
}

async function checkContainer({ records, findings }: StepContext, { names, value }: RecordOf<'c'>): Promise<void> {
  const [account = '', container = ''] = names.map(toText);
  if (value.hasClaim && (await records.get('b', names.slice(1))) === null)
    findings.put(claimEntry(container, account), `the claim of bucket ${container} is missing`);
  for (const kind of CONFIGURATION_KINDS) {
    const revision = value.configurations?.[kind];
    if (revision === undefined) continue;
    const stored = (await records.get('k', [kind, ...names]))?.value.revision;
    if (stored === revision || stored === LOST.revision) continue;
    const problem = `the ${kind} configuration of ${account}/${container} is lost: an owner must set it again`;
    findings.put(configurationEntry({ account, container, kind }, LOST), problem);
  }
}

/** A container that has lost its record is rebuilt if it has objects, old versions or multipart uploads. */
async function containerAfterRepair(records: SurvivingRecords, names: readonly ByteString[]) {
  const stored = await records.get('c', names);
  if (stored !== null) return stored.value;
  const scope = `${names.join('\0')}\0`;
  for (const kind of ['o', 'u'] as const)
    for await (const _ of records.all(kind, scope)) return bucketFieldsOf(records, names);
  for await (const { value } of records.all('v', scope)) if ('upload' in value) return bucketFieldsOf(records, names);
  return null;
}
