/** The dialogs for small restores: a volume, a group, an account, a bucket, a folder or an object. */
import { useSignal } from '@preact/signals';
import type { BackedUpEntry, ObjectListing } from '../../../../../api/backups/backed-up-objects.ts';
import type { RunView, SiteRestoreRequest } from '../../../../../api/backups/site.ts';
import type { BackupView } from '../../../../../api/backups/views.ts';
import { formatDateTime, plural } from '../../../../web/format.ts';
import { startJob } from '../../api.ts';
import { Checkbox, Field, type FieldOption, FormDialog, type FormValues, Name, showDialog } from '../../ui.ts';
import { AccountField } from '../volumes/fields.tsx';
import { type Source, showJob, titleOf } from './dialogs.tsx';

const VOLUME_SCOPES: FieldOption[] = [
  ['volume', "A volume's latest backup"],
  ['group', "The latest backup of a volume's group"],
];
const ACCOUNT_SCOPES: FieldOption[] = [
  ['account', 'An account, with its objects and volumes'],
  ['bucket', 'A bucket'],
  ['folder', 'A folder'],
  ['object', 'An object'],
];

export function showRestore(source: Source, backup: BackupView): void {
  const submit = (values: FormValues) => restoreVolume(source, backup.id, values);
  showDialog(
    <FormDialog title="Restore a backup" action="Restore" onSubmit={submit}>
      <p>{titleOf(backup)} becomes a new volume. No existing volume changes.</p>
      <Field label="Name" name="name" required initial={`${backup.volume.trim()}-restored`} />
      <VolumeOptions />
    </FormDialog>,
  );
}

export function showGroupRestore(source: Source, { id, group, snapshotAt }: BackupView): void {
  showDialog(
    <FormDialog title="Restore a group" action="Restore" onSubmit={(values) => restoreGroup(source, id, values)}>
      <p>
        The group from {formatDateTime(snapshotAt)} becomes {plural(group!.members, 'new volume')}. No existing volume
        changes.
      </p>
      <SuffixField />
      <VolumeOptions />
    </FormDialog>,
  );
}

/** Restores from the given run, or else from the latest backups. */
export function showRestoreByName(source: Source, run?: RunView): void {
  showDialog(<RestoreByName source={source} run={run} />);
}

function RestoreByName({ source, run }: { source: Source; run: RunView | undefined }) {
  const chosen = useSignal(run ? 'account' : 'volume');
  const choose = (value: string) => {
    chosen.value = value;
  };
  const scope = chosen.value;
  const submit = (values: FormValues) => {
    const { volume = '', name } = values;
    if (scope === 'volume') return restoreVolume(source, `latest:${volume}`, { ...values, name: name || volume });
    if (scope === 'group') return restoreGroup(source, `latest:${volume}`, values);
    return restoreOfAccount(source, run, values);
  };
  const volumeFields = (
    <>
      <Field label="Volume" name="volume" required hint="Its name at the time of the backup." />
      {scope === 'group' ? <SuffixField /> : <Field label="New name" name="name" hint="Default: the same name." />}
      <VolumeOptions />
    </>
  );
  const options = run ? ACCOUNT_SCOPES : [...VOLUME_SCOPES, ...ACCOUNT_SCOPES];
  return (
    <FormDialog title="Restore by name" action="Restore" onSubmit={submit}>
      <p>
        The data comes from {run ? `the run of ${formatDateTime(run.startedAt)}` : 'the latest backup'}. Nothing is
        overwritten.
      </p>
      <Field label="What to restore" options={options} value={scope} onChange={choose} />
      {scope === 'volume' || scope === 'group' ? volumeFields : <AccountFields scope={scope} />}
    </FormDialog>
  );
}

/** Restores one row of a listing. */
export function showEntryRestore(source: Source, run: ObjectListing['run'], entry: BackedUpEntry): void {
  const { kind, path, name } = entry;
  const versionId = entry.kind === 'object' && !entry.isLatest ? entry.versionId : undefined;
  const submit = (values: FormValues) => {
    if (kind === 'bucket' && values['name']?.includes('/')) throw new Error('the name of a bucket has no slash');
    const newPath = values['name'] ? path.slice(0, -name.length) + values['name'] : undefined;
    const selection = { path, newPath, versionId, recursive: kind === 'folder' || undefined };
    return startSiteRestore({ ...source, ...selection }, run, path.split('/')[1]!, values);
  };
  const subject = { account: 'the objects of an account', bucket: 'a bucket', folder: 'a folder', object: 'an object' };
  showDialog(
    <FormDialog title={`Restore ${versionId ? 'an old version' : subject[kind]}`} action="Restore" onSubmit={submit}>
      <Name wrap text={path} />
      <p>The data comes from the run of {formatDateTime(run.startedAt)}. Nothing is overwritten.</p>
      {kind !== 'account' && <NewNameField scope={kind} />}
      <SiteOptions />
    </FormDialog>,
  );
}

function NewNameField({ scope }: { scope: string }) {
  const hint = `${scope === 'bucket' ? '' : 'The whole path within the bucket. '}Default: the same name.`;
  return <Field label="New name" name="name" hint={hint} />;
}

function SuffixField() {
  return <Field label="Suffix" name="suffix" initial="-restored" hint="It is appended to the name of each volume." />;
}

function VolumeOptions() {
  return (
    <>
      <AccountField fallback="none" />
      <Checkbox
        name="withSettings"
        label="Restore labels, limits, protection and writers"
        hint="Without its labels, a volume is covered only by schedules for all volumes."
      />
      <Checkbox name="withAccess" label="Restore access grants" hint="Recorded revocations still hold." />
      <Checkbox
        name="acceptLoss"
        label="Accept the loss of damaged data"
        hint="Damaged ranges read as zeros, and the result lists them."
      />
    </>
  );
}

function AccountFields({ scope }: { scope: string }) {
  return (
    <>
      <Field label="Account" name="account" required />
      {scope !== 'account' && <Field label="Bucket" name="bucket" required />}
      {scope === 'object' && <Field label="Object" name="object" required />}
      {scope === 'folder' && <Field label="Folder" name="folder" required />}
      {scope !== 'account' && <NewNameField key={scope} scope={scope} />}
      <SiteOptions hasVersion={scope === 'object'} />
    </>
  );
}

function SiteOptions({ hasVersion = false }: { hasVersion?: boolean }) {
  return (
    <>
      <Checkbox
        name="withAccess"
        label="Restore keys, links and grants"
        hint="Recorded revocations still hold. Rules that deny access are always restored."
      />
      <Checkbox name="dryRun" label="Only show what would be restored" />
      <details class="more-fields">
        <summary>More options</summary>
        <div class="stack">
          {hasVersion && <Field label="Version id" name="versionId" hint="Restores only this version." />}
          <Checkbox name="acceptLoss" label="Accept the loss of damaged data" />
          <Checkbox
            name="reuse"
            label="The account still belongs to the same tenant"
            hint="Needed if it was created again since the backup. Its present users get the data."
          />
        </div>
      </details>
    </>
  );
}

function volumeOptionsOf({ account, withSettings, withAccess, acceptLoss }: FormValues) {
  return {
    account: account?.trim() || undefined,
    withSettings: Boolean(withSettings),
    withAccess: Boolean(withAccess),
    acceptLoss: Boolean(acceptLoss),
  };
}

async function restoreVolume(source: Source, id: string, { name = '', ...values }: FormValues): Promise<void> {
  showJob(await startJob('restoreBackup', { body: { ...source, id, name, ...volumeOptionsOf(values) } }));
}

async function restoreGroup(source: Source, group: string, { suffix, ...values }: FormValues): Promise<void> {
  showJob(await startJob('restoreGroup', { body: { ...source, group, suffix, ...volumeOptionsOf(values) } }));
}

async function restoreOfAccount(source: Source, run: RunView | undefined, values: FormValues): Promise<void> {
  const { bucket, folder, object = folder, name, versionId } = values;
  const account = values['account']!.trim();
  if (`${account}${bucket}`.includes('/')) throw new Error('the name of an account or a bucket has no slash');
  const parent = object === undefined ? `/${account}/` : `/${account}/${bucket}/`;
  const selection = {
    ...source,
    ...(bucket === undefined ? { account } : { path: parent + (object ?? bucket) }),
    newPath: name ? parent + name : undefined,
    versionId: versionId?.trim() || undefined,
    recursive: Boolean(folder),
  };
  await startSiteRestore(selection, run, account, values);
}

async function startSiteRestore(
  selection: Source & SiteRestoreRequest,
  run: ObjectListing['run'] | undefined,
  account: string,
  { reuse, withAccess, acceptLoss, dryRun }: FormValues,
): Promise<void> {
  const body = {
    ...selection,
    run: run?.id,
    cluster: run?.clusterId,
    reuse: reuse ? [account] : undefined,
    withAccess: Boolean(withAccess),
    acceptLoss: Boolean(acceptLoss),
    dryRun: Boolean(dryRun),
  };
  showJob(await startJob('restoreSite', { body }));
}
