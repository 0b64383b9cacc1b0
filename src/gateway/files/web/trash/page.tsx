/** The trash: an overview of the buckets, and the deleted files of one. */
import { useSignal } from '@preact/signals';
import { useLayoutEffect } from 'preact/hooks';
import { type AccountUsage, accountUsage, type TrashStatus } from '../../../../object-client/objects/trash.ts';
import { CursorPager } from '../../../web/components/pager.tsx';
import { formatBytes, formatCount } from '../../../web/format.ts';
import { query } from '../../../web/router.ts';
import {
  Button,
  Card,
  type Column,
  Empty,
  Icon,
  Loaded,
  Name,
  Page,
  showDialog,
  Table,
  Time,
} from '../../../web/ui.ts';
import { caller, client } from '../api.ts';
import { displayName } from '../places.ts';
import { useResource } from '../resource.ts';
import { isReadOnly, managesAccount } from '../rights.ts';
import { confirmDeletion, progress, restore } from './actions.tsx';
import { type DeletedItem, listDeleted, trashOf } from './contents.ts';
import { describeRetention, RetentionDialog } from './retention.tsx';

const trashHref = (bucket: string, folder = '') =>
  `#/trash?${new URLSearchParams({ bucket, ...(folder && { folder }) })}`;

export function TrashPage() {
  const bucket = query.value.get('bucket') || caller.value?.key.bucket;
  const folder = (query.value.get('folder') ?? '').replace(/[^/]$/, '$&/');
  // The frame moves the focus only for a new path, and these links change the query.
  useLayoutEffect(() => () => document.querySelector('main')?.focus(), [bucket, folder]);
  return bucket ? <BucketTrash key={`${bucket}/${folder}`} bucket={bucket} folder={folder} /> : <Overview />;
}

function ItemName({ text, href }: { text: string; href: string | undefined }) {
  return (
    <div class={href ? 'entry folder' : 'entry'}>
      <Icon name={href ? 'folder' : 'file'} />
      <Name text={text} href={href} />
    </div>
  );
}

const BUCKETS: Column<AccountUsage['buckets'][number]>[] = [
  {
    header: 'Bucket',
    kind: 'main',
    cell: ({ name }) => <ItemName text={name} href={trashHref(name)} />,
    sortBy: ({ name }) => name,
  },
  {
    header: 'In the trash',
    kind: 'number',
    cell: ({ trashBytes, trashVersions }) => (trashVersions === 0 ? 'Nothing' : formatBytes(trashBytes)),
    sortBy: ({ trashBytes }) => trashBytes,
  },
];

function Overview() {
  const usage = useResource((signal) => accountUsage(client(signal), client().account), []);
  const empty = (
    <Empty icon="remove" title="The trash is empty">
      You have no buckets yet.
    </Empty>
  );
  return (
    <Page title="Trash" description="Each bucket has its own trash, for deleted files and earlier versions.">
      <Card flush>
        <Loaded resource={usage}>
          {({ buckets }) => (
            <Table
              label="Buckets"
              columns={BUCKETS}
              rows={buckets}
              rowKey={({ name }) => name}
              pageRows={100}
              empty={empty}
            />
          )}
        </Loaded>
      </Card>
    </Page>
  );
}

function BucketTrash({ bucket, folder }: { bucket: string; folder: string }) {
  const cursors = useSignal<string[]>([]);
  const cursor = cursors.value.at(-1) ?? '';
  const resource = useResource(
    async (signal) => {
      const trash = trashOf(client(signal), bucket);
      const [status, page] = await Promise.all([trash.status(), listDeleted(trash, folder, cursor)]);
      return { status, ...page };
    },
    [cursor],
  );
  const { data } = resource;
  const parts = folder.split('/').slice(0, -1);
  const trail = [bucket, ...parts].map(
    (name, depth) => [name || '/', trashHref(bucket, [...parts.slice(0, depth), ''].join('/'))] as const,
  );
  const actions = data && folder === '' && (
    <>
      {managesAccount() && (
        <Button icon="settings" onClick={() => showDialog(<RetentionDialog bucket={bucket} status={data.status} />)}>
          {data.status.versioning === 'on' ? 'Change retention' : 'Turn on'}
        </Button>
      )}
      {!isReadOnly() && data.status.trashVersions > 0 && (
        <Button
          kind="danger"
          icon="remove"
          onClick={() => confirmDeletion(bucket, [{ name: '', isFolder: true }], data.horizon)}
        >
          Empty trash
        </Button>
      )}
    </>
  );
  return (
    <Page
      title={`Deleted from ${trail.at(-1)![0]}`}
      parents={[['Trash', '#/trash'], ...trail.slice(0, -1)]}
      description={data && describeStatus(data.status)}
      actions={actions}
    >
      <Card flush>
        <Loaded resource={resource}>
          {({ items, next, horizon }) => (
            <>
              <DeletedTable bucket={bucket} folder={folder} items={items} horizon={horizon} />
              <CursorPager
                markers={cursors.value}
                next={next}
                isLoading={false}
                onTurn={(target) => {
                  cursors.value = target;
                }}
              />
            </>
          )}
        </Loaded>
      </Card>
    </Page>
  );
}

function describeStatus(status: TrashStatus): string {
  const size = status.trashBytes > 0 ? ` The trash takes ${formatBytes(status.trashBytes)}.` : '';
  return describeRetention(status) + size;
}

function DeletedTable({
  bucket,
  folder,
  items,
  horizon,
}: {
  bucket: string;
  folder: string;
  items: DeletedItem[];
  horizon: string;
}) {
  const selection = useSignal<ReadonlySet<string>>(new Set());
  if (items.length === 0)
    return (
      <Empty icon="remove" title="No deleted files here">
        For a file that was overwritten, choose “Versions” in its menu.
      </Empty>
    );
  const selected = items.filter(({ name }) => selection.value.has(name));
  const nameOf = ({ name }: DeletedItem) =>
    name === folder ? '(the folder itself)' : displayName({ account: '', bucket, name });
  const columns: (Column<DeletedItem> | false)[] = [
    {
      header: 'Name',
      kind: 'main',
      cell: (item) => <ItemName text={nameOf(item)} href={item.isFolder ? trashHref(bucket, item.name) : undefined} />,
      sortBy: nameOf,
    },
    {
      header: 'Size',
      kind: 'number',
      hide: 'narrow',
      cell: ({ bytes }) => formatBytes(bytes),
      sortBy: ({ bytes }) => bytes ?? null,
    },
    {
      header: 'Deleted',
      hide: 'narrow',
      cell: ({ deletedAt }) => <Time value={deletedAt ?? null} />,
      sortBy: ({ deletedAt }) => deletedAt ?? null,
    },
    { header: 'Expires', hide: 'medium', cell: ({ expiresAt }) => <Time value={expiresAt ?? null} /> },
    !isReadOnly() && {
      header: 'Actions',
      kind: 'actions',
      cell: (item) => (
        <div class="row">
          <Button small label={`Restore ${nameOf(item)}`} onClick={() => restore(bucket, [item])}>
            Restore
          </Button>
          <Button
            small
            kind="quiet"
            icon="remove"
            label={`Delete ${nameOf(item)} forever`}
            onClick={() => confirmDeletion(bucket, [item], horizon)}
          />
        </div>
      ),
    },
  ];
  return (
    <>
      {!isReadOnly() && (
        <div class="toolbar">
          <Button small disabled={selected.length === 0} onClick={() => restore(bucket, selected)}>
            Restore selected
          </Button>
          <Button
            small
            kind="danger"
            disabled={selected.length === 0}
            onClick={() => confirmDeletion(bucket, selected, horizon)}
          >
            Delete selected
          </Button>
          <span class="muted" role="status">
            {progress.value || (selected.length > 0 && `${formatCount(selected.length)} selected`)}
          </span>
        </div>
      )}
      <Table
        label="Deleted items"
        columns={columns}
        rows={items}
        rowKey={({ name }) => name}
        rowName={nameOf}
        selection={isReadOnly() ? undefined : selection}
      />
    </>
  );
}
