/** The account's images, and the snapshots of its volumes. */
import type { ComponentChildren } from 'preact';
import { gatewayCodeOf } from '../../../../object-client/responses.ts';
import { formatBytes, formatCount } from '../../../web/format.ts';
import {
  Badge,
  Button,
  Card,
  type Column,
  Empty,
  Icon,
  Loaded,
  Menu,
  Name,
  Page,
  Table,
  Time,
} from '../../../web/ui.ts';
import { client } from '../api.ts';
import { ensureBucket } from '../buckets.ts';
import { imageActions } from '../images/dialogs.tsx';
import { IMAGES } from '../images/origins.ts';
import { listEntries } from '../listing.ts';
import { displayName, type Entry, hrefOf, keyOf, type Place, SNAPSHOTS } from '../places.ts';
import { useResource } from '../resource.ts';
import { isReadOnly } from '../rights.ts';
import { type Access, useAccess } from '../sharing/place-access.ts';
import { FolderReaders } from '../sharing/readers.tsx';
import { DropZone, UploadButton } from '../uploads/controls.tsx';
import { actionsOf } from './actions.tsx';

const NEWEST_FIRST = { key: 'modified', isDescending: true };
/** Snapshots appear without an action in the page. */
const REFRESH_MS = 15_000;

export function ImagesPage() {
  const { account } = client();
  const destination = { folder: { account, bucket: IMAGES, name: '' }, prepare: () => ensureBucket(account, IMAGES) };
  return (
    <Page
      title="Disk images"
      actions={!isReadOnly() && <UploadButton text="Upload image" {...destination} />}
      description="New disks of virtual machines can start from an image or a snapshot."
    >
      {!isReadOnly() && <DropZone {...destination} />}
      <Section title="Snapshots" bucket={SNAPSHOTS}>
        <Empty icon="snapshot" title="No snapshots">
          The snapshots of your account’s disks appear here.
        </Empty>
      </Section>
      <Section title="Saved images" bucket={IMAGES}>
        <Empty icon="image" title="No images">
          Upload an image, or save a snapshot as one.
        </Empty>
      </Section>
    </Page>
  );
}

const columnsOf = (access: Access): Column<Entry>[] => [
  {
    header: 'Name',
    kind: 'main',
    sortBy: displayName,
    cell: (entry) => (
      <span class="row nowrap" data-folder={entry.isFolder && access.canWrite(entry) ? hrefOf(entry) : undefined}>
        <Icon name={entry.isFolder ? 'folder' : entry.bucket === SNAPSHOTS ? 'snapshot' : 'image'} />
        <Name text={displayName(entry)} href={entry.isFolder ? hrefOf(entry) : undefined} />
        {access.badgesOf(entry, false).map((text) => (
          <Badge tone={text === 'Hidden' ? 'neutral' : 'info'}>{text}</Badge>
        ))}
      </span>
    ),
  },
  { header: 'Size', kind: 'number', sortBy: ({ bytes }) => bytes, cell: ({ bytes }) => formatBytes(bytes) },
  {
    header: 'Created',
    hide: 'narrow',
    sortBy: ({ modifiedAt }) => modifiedAt,
    cell: ({ modifiedAt }) => <Time value={modifiedAt} />,
  },
  { header: 'Main action', kind: 'actions', hide: 'narrow', cell: renderMainAction },
  {
    header: 'Actions',
    kind: 'actions',
    cell: (entry) => <Menu small label={`Actions for ${displayName(entry)}`} items={actionsOf(entry, access)} />,
  },
];

function renderMainAction(entry: Entry) {
  const [action] = imageActions(entry);
  const text = action?.text.replace('…', '');
  return (
    action && (
      <Button small label={`${text}: ${displayName(entry)}`} onClick={action.onClick}>
        {text}
      </Button>
    )
  );
}

/** Returns null if the bucket does not exist. */
function listBucket(bucket: Place, signal: AbortSignal) {
  return listEntries(client(signal), [bucket], { order: NEWEST_FIRST, usesServerTimes: true }).catch((error) => {
    if (gatewayCodeOf(error) === 'no-container') return null;
    throw error;
  });
}

/** `children` stand in for an empty list. */
function Section({ title, bucket, children }: { title: string; bucket: string; children: ComponentChildren }) {
  const place = { account: client().account, bucket, name: '' };
  const resource = useResource(
    (signal) => listBucket(place, signal),
    [],
    bucket === SNAPSHOTS ? { everyMs: REFRESH_MS } : {},
  );
  const access = useAccess(place);
  const { entries = [], total = 0 } = resource.data ?? {};
  const open = resource.data && (
    <Button small icon="folder" href={hrefOf(place)} label={`Open bucket ${bucket}`}>
      Open bucket
    </Button>
  );
  const description = (
    <>
      {total !== entries.length && `The newest ${formatCount(entries.length)} of ${formatCount(total)}`}
      <FolderReaders folder={place} />
    </>
  );
  return (
    <Card flush title={title} description={description} actions={open}>
      <Loaded resource={resource}>
        {() => (
          <Table
            label={`List of ${title.toLowerCase()}`}
            columns={columnsOf(access)}
            rows={entries}
            rowKey={keyOf}
            pageRows={10}
            empty={children}
          />
        )}
      </Loaded>
    </Card>
  );
}
