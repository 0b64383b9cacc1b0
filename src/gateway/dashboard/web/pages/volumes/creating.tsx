/** The dialogs that create a volume, a clone or a snapshot. */
import type { CloneView, VolumeView } from '../../../../../api/admin.ts';
import { nowMs } from '../../../../web/clock.ts';
import { formatBytes, formatDateTime } from '../../../../web/format.ts';
import { navigate, path } from '../../../../web/router.ts';
import { labelChanges } from '../../../../web/texts.ts';
import { api } from '../../api.ts';
import { hasRole } from '../../session.ts';
import {
  Checkbox,
  Field,
  FormDialog,
  type FormValues,
  StrongName,
  showDialog,
  toast,
  toastWarnings,
} from '../../ui.ts';
import { ClassField } from './classes.tsx';
import { AccountField, optionalSizeFrom, SizeField, sizeFrom } from './fields.tsx';
import { ImageField } from './image-field.tsx';
import { addressOf, type Target } from './target.ts';

const BLOCK_SIZES = ['64K', '256K', '1M', '4M', '16M', '64M'];

/** Returns a suffix for snapshots, such as 20260301-182905. */
export function timeSuffix(): string {
  return formatDateTime(nowMs()).replace(/[-:]/g, '').replace(' ', '-');
}

/** Opens the page of the new volume, unless the user has gone elsewhere while it was being created. */
async function openWhenCreated(creation: Promise<VolumeView | CloneView>): Promise<void> {
  const startPath = path.peek();
  const created = await creation;
  toast(`Created volume ${created.name}, ${formatBytes(created.size)}.`);
  toastWarnings('warnings' in created ? created.warnings : []);
  if (path.peek() === startPath) navigate(`/volumes/${created.id}`);
}

export function createVolume(): void {
  const submit = ({ name = '', size, blockSize, labels = '', account, class: className }: FormValues) => {
    const entries = Object.entries(labelChanges({}, labels));
    const body = {
      name,
      size: sizeFrom(size),
      blockSize: sizeFrom(blockSize),
      labels: Object.fromEntries(entries.flatMap(([key, value]) => (value === null ? [] : [[key, value]]))),
      account: account || undefined,
      class: className,
    };
    return openWhenCreated(api('createVolume', { body }));
  };
  showDialog(
    <FormDialog title="Create a volume" action="Create" onSubmit={submit}>
      <Field name="name" label="Name" required />
      <SizeField initial="10G" />
      <ClassField />
      <details class="more-fields">
        <summary>More options</summary>
        <div class="stack">
          <Field name="labels" label="Labels" rows={2} hint="One KEY=VALUE on each line." />
          <Field
            name="blockSize"
            label="Block size"
            options={BLOCK_SIZES}
            initial="4M"
            hint="The unit of allocation. It cannot be changed later."
          />
          <AccountField fallback="none" />
        </div>
      </details>
    </FormDialog>,
  );
}

export function cloneSnapshot(snapshot: Target): void {
  const submit = async ({ name = '', size, account, class: className }: FormValues) => {
    const body = { name, size: optionalSizeFrom(size), account: account || undefined, class: className || undefined };
    await openWhenCreated(api('cloneSnapshot', { name: await addressOf(snapshot), body }));
  };
  showDialog(
    <FormDialog title="Clone a snapshot" action="Clone" onSubmit={submit}>
      <p>
        The new volume starts with the content of <StrongName text={snapshot.name} />. No data is copied.
      </p>
      <Field name="name" label="Name" required />
      <SizeField fallback="the size of the snapshot" />
      <ClassField inherited="That of the snapshot" />
      <AccountField fallback="the account of the snapshot" />
    </FormDialog>,
  );
}

/** An operator's token can clone only from buckets that an admin has listed, and cannot browse them. */
export const canCloneImages = () => hasRole('admin');

export function cloneImage(image = ''): void {
  const submit = ({ file = '', name = '', size, account, raw, class: className }: FormValues) => {
    const body = {
      file: file.replace(/^object:/, ''),
      name,
      size: optionalSizeFrom(size),
      account: account || undefined,
      class: className || undefined,
      format: raw ? 'raw' : 'auto',
    } as const;
    return openWhenCreated(api('cloneFile', { body }));
  };
  showDialog(
    <FormDialog wide title="Clone a stored image" action="Clone" onSubmit={submit}>
      <ImageField initial={image} />
      <Field name="name" label="Name" required />
      <SizeField fallback="the size of the disk in the image" />
      <ClassField inherited="That of the image" />
      <AccountField fallback="none" />
      <Checkbox name="raw" label="Use the bytes unchanged" hint="Do not detect the image format." />
    </FormDialog>,
  );
}

export function takeSnapshot(volume: Target): void {
  const submit = async ({ name = '' }: FormValues) => {
    const { warnings } = await api('snapshotVolume', { name: await addressOf(volume), body: { name } });
    toast(`Created snapshot ${name}.`);
    toastWarnings(warnings);
  };
  showDialog(
    <FormDialog title="Take a snapshot" action="Take snapshot" onSubmit={submit}>
      <p>
        The snapshot of <StrongName text={volume.name} /> is crash-consistent. I/O continues.
      </p>
      <Field name="name" label="Snapshot name" initial={`${volume.name}@${timeSuffix()}`} required />
    </FormDialog>,
  );
}
