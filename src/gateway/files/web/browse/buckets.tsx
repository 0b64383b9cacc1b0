/** The buckets of an account. */
import { type ContainerView, listContainers } from '../../../../object-client/objects/list.ts';
import { formatBytes, formatCount } from '../../../web/format.ts';
import { navigate } from '../../../web/router.ts';
import {
  Button,
  type Column,
  Empty,
  Field,
  FormDialog,
  type FormValues,
  Icon,
  Loaded,
  Menu,
  Name,
  showDialog,
  Table,
} from '../../../web/ui.ts';
import { caller, client, isAdmin, isRestrictedKey } from '../api.ts';
import { ensureBucket } from '../buckets.ts';
import { downloadZip } from '../downloads.ts';
import { ignoreRefusal } from '../errors.ts';
import { IMAGES } from '../images/origins.ts';
import { displayName, hrefOf, SNAPSHOTS } from '../places.ts';
import { useResource } from '../resource.ts';
import { isReadOnly } from '../rights.ts';
import { DropZone, UploadButtons } from '../uploads/controls.tsx';
import { confirmBucketRemoval, NewBucketDialog } from './create.tsx';

const FIRST_BUCKET = 'my-files';

/** The buckets of disks are no place for other files, unless the key is restricted to one of them. */
const needsFirstBucket = (buckets: readonly ContainerView[]) =>
  buckets.every(({ name }) => name === SNAPSHOTS || (name === IMAGES && caller.value?.key.bucket !== IMAGES));

const canCreate = (account: string) => isAdmin(account) && !isReadOnly();

export function BucketActions({ account }: { account: string }) {
  if (caller.value?.key.bucket !== null) return null;
  return (
    <>
      {canCreate(account) && (
        <Button kind="primary" icon="plus" onClick={() => showDialog(<NewBucketDialog account={account} />)}>
          New bucket
        </Button>
      )}
      <Menu
        label="More actions"
        items={[
          { text: 'Open an unlisted bucket…', onClick: () => showDialog(<OpenBucketDialog account={account} />) },
        ]}
      />
    </>
  );
}

/** No listing has the buckets that only an ACL or a policy opens to the user. */
function OpenBucketDialog(props: { account: string }) {
  const open = ({ account = '', bucket = '' }: FormValues) =>
    navigate(hrefOf({ account: account.trim(), bucket, name: '' }));
  return (
    <FormDialog title="Open an unlisted bucket" action="Open" onSubmit={open}>
      <p>If an owner has given you access to a whole bucket, it is not listed. Open it here, and bookmark it.</p>
      <Field label="Account" name="account" required initial={props.account} />
      <Field label="Bucket" name="bucket" required />
    </FormDialog>
  );
}

/** Creates a bucket for the first files, and opens it. */
function FirstUpload({ account }: { account: string }) {
  const folder = { account, bucket: caller.value?.key.bucket ?? FIRST_BUCKET, name: '' };
  const prepare = async () => {
    await ensureBucket(account, folder.bucket);
    navigate(hrefOf(folder));
  };
  if (!canCreate(account)) return <Empty icon="folder" title="No files yet" />;
  return (
    <>
      <DropZone folder={folder} prepare={prepare} />
      <Empty icon="upload" title="No files yet" action={<UploadButtons folder={folder} prepare={prepare} />}>
        Drop files here. They go into a new bucket, “{folder.bucket}”: a top-level space with its own trash.
      </Empty>
    </>
  );
}

export function Buckets({ account }: { account: string }) {
  const buckets = useResource((signal) => listContainers(client(signal), account).catch(ignoreRefusal), [account]);
  const isOwn = isAdmin(account);
  const placeOf = ({ name }: ContainerView) => ({ account, bucket: name, name: '' });
  const nameCell = (row: ContainerView) => (
    <div
      class="entry folder"
      data-folder={canCreate(account) && row.name !== SNAPSHOTS ? hrefOf(placeOf(row)) : undefined}
    >
      <Icon name={row.name === SNAPSHOTS ? 'snapshot' : 'backup'} />
      <div class="entry-names">
        <Name text={displayName(placeOf(row))} href={hrefOf(placeOf(row))} />
      </div>
    </div>
  );
  const menuCell = (row: ContainerView) =>
    row.name !== SNAPSHOTS && (
      <Menu
        small
        label={`Actions for ${row.name}`}
        items={[
          { text: 'Download as ZIP', onClick: () => downloadZip(placeOf(row)) },
          isOwn &&
            account === client().account && {
              text: 'Open trash',
              onClick: () => navigate(`/trash?${new URLSearchParams({ bucket: row.name })}`),
            },
          isOwn &&
            !isRestrictedKey() && { text: 'Delete…', danger: true, onClick: () => confirmBucketRemoval(placeOf(row)) },
        ]}
      />
    );
  // Other users get counts of 0.
  const columns: (Column<ContainerView> | false)[] = [
    { header: 'Bucket', kind: 'main', sortBy: ({ name }) => name, cell: nameCell },
    isOwn && {
      header: 'Items',
      kind: 'number',
      hide: 'narrow',
      sortBy: ({ objects }) => objects,
      cell: ({ objects }) => formatCount(objects),
    },
    isOwn && { header: 'Size', kind: 'number', sortBy: ({ bytes }) => bytes, cell: ({ bytes }) => formatBytes(bytes) },
    { header: 'Actions', kind: 'actions', cell: menuCell },
  ];
  const empty = isOwn ? (
    <FirstUpload account={account} />
  ) : (
    <Empty icon="group" title="Nothing is shared with you here">
      Folders appear when an admin of this account shares them with {client().user}.
    </Empty>
  );
  return (
    <Loaded resource={buckets}>
      {(rows) => (
        <>
          <Table
            label="Buckets"
            columns={columns}
            rows={rows ?? []}
            rowKey={({ name }) => name}
            pageRows={100}
            empty={empty}
          />
          {canCreate(account) &&
            rows !== null &&
            rows.length > 0 &&
            (needsFirstBucket(rows) ? <FirstUpload account={account} /> : <DropZone />)}
        </>
      )}
    </Loaded>
  );
}
