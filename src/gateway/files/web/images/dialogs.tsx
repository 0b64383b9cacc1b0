/** What a user can do with a snapshot or an image. */
import { useSignal } from '@preact/signals';
import { listContainers } from '../../../../object-client/objects/list.ts';
import { formatBytes } from '../../../web/format.ts';
import { isSnippetName } from '../../../web/texts.ts';
import {
  Dialog,
  Field,
  FormDialog,
  type FormValues,
  Loaded,
  type MenuItem,
  Notice,
  Snippet,
  StrongName,
  showDialog,
  toast,
} from '../../../web/ui.ts';
import { caller, client } from '../api.ts';
import { ensureBucket } from '../buckets.ts';
import { refuseNewReaders } from '../changes.ts';
import { displayName, type Entry, SNAPSHOTS } from '../places.ts';
import { notifyChange, useResource } from '../resource.ts';
import { FolderReaders, withConsent } from '../sharing/readers.tsx';
import { readDiskBytes } from './disk-size.ts';
import { ganetiOption, IMAGES, isImage, originOf, storageClassFields } from './origins.ts';
import { checkImageName, saveSnapshot } from './save.ts';

export function imageActions(entry: Entry): MenuItem[] {
  if (entry.isFolder || !isImage(entry)) return [];
  const use = { text: 'Use for a disk…', onClick: () => showDialog(<OriginDialog image={entry} />) };
  const save = { text: 'Save as image…', onClick: () => showDialog(<SaveDialog snapshot={entry} />) };
  return entry.bucket === SNAPSHOTS && !caller.value?.key.readOnly ? [save, use] : [use];
}

function OriginDialog({ image }: { image: Entry }) {
  const { account } = client();
  const origin = originOf(image);
  return (
    <Dialog title="Use for a disk" wide>
      <p>
        Give this origin to the person who creates your virtual machines or volumes. Each disk starts as a clone of{' '}
        <StrongName text={displayName(image)} />, and never changes it.
      </p>
      {isSnippetName(origin) && !/\p{Cc}/u.test(origin) ? (
        <>
          <Snippet caption label="Origin" text={origin} />
          <GanetiOption image={image} />
          <Snippet caption label="Kubernetes: fields of a StorageClass" text={storageClassFields(image, account)} />
          <p class="muted">
            The new disk must be at least as large as the one in the image. With <code>account</code>, its snapshots
            appear in your account.
          </p>
        </>
      ) : (
        <Notice tone="warning">
          Its name has characters that are unsafe in a command. Make a copy with a plain name.
        </Notice>
      )}
    </Dialog>
  );
}

function GanetiOption({ image }: { image: Entry }) {
  const disk = useResource(async (signal) => ({ bytes: await readDiskBytes(client(signal), image) }), []);
  return (
    <Loaded resource={disk}>
      {({ bytes }) => (
        <>
          <Snippet
            caption
            label="Ganeti: option of gnt-instance add -t ext --no-install"
            text={ganetiOption(image, client().account, bytes)}
          />
          {bytes === null && (
            <Notice>
              The size of the disk in this image is known only once it is unpacked. Replace <code>SIZE</code> with at
              least that size, as in <code>40g</code>.
            </Notice>
          )}
        </>
      )}
    </Loaded>
  );
}

function SaveDialog({ snapshot }: { snapshot: Entry }) {
  const { account } = client();
  const buckets = useResource((signal) => listContainers(client(signal), account), []).data ?? [];
  const others = buckets.map(({ name }) => name).filter((name) => name !== IMAGES && name !== SNAPSHOTS);
  const chosen = useSignal(IMAGES);
  const save = async ({ bucket = IMAGES, name: typed = '' }: FormValues) => {
    const folder = { account, bucket, name: '' };
    const name = await checkImageName(client(), folder, typed);
    await ensureBucket(account, bucket);
    await withConsent({ folder, action: 'Save' }, async (acceptsReaders) => {
      if (!acceptsReaders) await refuseNewReaders(client(), folder, [name]);
      await saveSnapshot(client(), snapshot, { ...folder, name }).finally(notifyChange);
      toast(`Saved “${name}” in ${bucket}.`);
    });
  };
  return (
    <FormDialog title="Save as image" action="Save" onSubmit={save}>
      <p>
        The image stays when <StrongName text={snapshot.name} /> is deleted. No data is copied, but its{' '}
        {formatBytes(snapshot.bytes)} count towards your quota.
      </p>
      <Field name="name" label="Name" initial={`${snapshot.name}.raw`} required />
      <Field
        name="bucket"
        label="Bucket"
        options={[IMAGES, ...others]}
        onChange={(bucket) => {
          chosen.value = bucket;
        }}
        hint={<FolderReaders folder={{ account, bucket: chosen.value, name: '' }} />}
      />
    </FormDialog>
  );
}
