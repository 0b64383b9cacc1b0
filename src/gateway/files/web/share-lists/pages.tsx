/** "Shared with me" and "Shared by me". */
import { useSignal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { marksFolder } from '../../../../object-client/container.ts';
import { listHiddenShares } from '../../../../object-client/people.ts';
import type { Session } from '../../../../object-client/protocol.ts';
import { fetchOpenPaths } from '../../../../object-client/reader-lists.ts';
import { indexReaders, withoutRemoved } from '../../../../object-client/share-listing.ts';
import { listShareRows, listSharers, type Share, shareOf } from '../../../../object-client/share-requests.ts';
import { formatBytes, formatList } from '../../../web/format.ts';
import {
  Badge,
  Button,
  Card,
  Checkbox,
  type Column,
  Empty,
  Icon,
  Loaded,
  Menu,
  Name,
  Page,
  Search,
  showDialog,
  Table,
} from '../../../web/ui.ts';
import { client, isRestrictedKey } from '../api.ts';
import { PreviewDialog } from '../browse/preview.tsx';
import { downloadFile } from '../downloads.ts';
import { displayName, type Entry, hrefOf, parentOf } from '../places.ts';
import { useResource } from '../resource.ts';
import { asFolder, hasEntries, peopleOf, type Right } from '../sharing/access.ts';
import { showShareDialog } from '../sharing/dialog.tsx';
import { GroupsCard } from '../sharing/groups.tsx';
import { hide, hidingIdsOf, showAgain } from '../sharing/hiding.ts';
import { labelOf, labelText } from '../sharing/labels.ts';
import { describeExpiry, hasExpired } from '../sharing/links.tsx';
import { OtherAccessCard } from '../sharing/other-access-card.tsx';
import { OwnNameCard } from '../sharing/own-name.tsx';
import { RIGHTS } from '../sharing/parts.tsx';
import { describeRecipient } from '../sharing/recipients.ts';

const PAGE_ROWS = 100;
const ROWS_WITHOUT_SEARCH = 10;

interface SharedItem extends Entry {
  readonly share: Share;
  /** The path of a folder's share need not end with a slash. */
  readonly sharedName: string;
  /** Only for a received share. */
  readonly right: Right | undefined;
  /** The ids by which the user has hidden a received share. Absent if hiding is not available. */
  readonly hiddenBy?: readonly string[];
}

async function listItems(session: Session, accounts: readonly string[]): Promise<SharedItem[]> {
  return (await listShareRows(session, accounts)).map(({ path, row }) => {
    const isFolder = marksFolder(row.name, row.bytes ?? 0, row.content_type ?? '');
    const place = { account: path.account, bucket: path.container, name: isFolder ? asFolder(row.name) : row.name };
    const stored = row as typeof row & { last_modified: string; hash: string };
    return {
      ...place,
      isFolder,
      bytes: isFolder ? null : (row.bytes ?? 0),
      modifiedAt: isFolder ? null : `${stored.last_modified.slice(0, 23)}Z`,
      etag: isFolder ? null : stored.hash,
      contentType: isFolder ? null : (row.content_type ?? ''),
      share: shareOf(path, row),
      sharedName: row.name,
      right: row.x_object_allowed_to as Right | undefined,
    };
  });
}

const NAME: Column<SharedItem> = {
  header: 'Name',
  kind: 'main',
  sortBy: displayName,
  cell: (item) => (
    <div class={item.isFolder ? 'entry folder' : 'entry'}>
      <Icon name={item.isFolder ? 'folder' : 'file'} />
      <div class="entry-names">
        {item.isFolder ? (
          <Name text={displayName(item)} href={hrefOf(item)} />
        ) : (
          <button type="button" onClick={() => showDialog(<PreviewDialog files={[item]} first={item} />)}>
            <Name text={displayName(item)} />
          </button>
        )}
        <span class="hint">
          {/* The recipient of a file may have no access to its folder. */}
          <Name
            text={`${item.bucket}/${parentOf(item).name}`.slice(0, -1)}
            href={item.right ? undefined : hrefOf(parentOf(item))}
          />
        </span>
      </div>
    </div>
  ),
};

function Sender({ account }: { account: string }) {
  const { name, address } = labelOf(account);
  return (
    <div class="entry">
      <div class="grow">
        <Name wrap text={name ?? address ?? account} />
        {name !== null && (
          <span class="hint">
            <Name wrap text={address ?? account} />
          </span>
        )}
      </div>
    </div>
  );
}

function ReceivedActions({ item }: { item: SharedItem }) {
  const [name, sender, ids] = [displayName(item), labelText(item.account), hidingIdsOf(item)];
  const choices = item.hiddenBy?.length
    ? [
        {
          text: item.hiddenBy.includes(ids.sender) ? 'Show all from this sender' : 'Show again',
          onClick: () => showAgain(item.hiddenBy!),
        },
      ]
    : [
        { text: 'Hide', onClick: () => hide(ids.item, `“${name}”`) },
        { text: 'Hide all from this sender', onClick: () => hide(ids.sender, `all shares from ${sender}`) },
      ];
  return (
    <div class="row">
      {!item.isFolder && (
        <Button small kind="quiet" icon="download" label={`Download ${name}`} onClick={() => downloadFile(item)} />
      )}
      {item.hiddenBy && !isRestrictedKey() && <Menu small label={`Actions for ${name}`} items={choices} />}
    </div>
  );
}

const RECEIVED: Column<SharedItem>[] = [
  NAME,
  { header: 'From', cell: ({ account }) => <Sender account={account} />, sortBy: ({ account }) => labelText(account) },
  { header: 'Access', cell: ({ right, hiddenBy }) => (hiddenBy?.length ? <Badge>Hidden</Badge> : RIGHTS[right!]) },
  { header: 'Size', kind: 'number', cell: ({ bytes }) => formatBytes(bytes) },
  { header: 'Actions', kind: 'actions', cell: (item) => <ReceivedActions item={item} /> },
];

const recipientsOf = ({ account, share }: SharedItem) =>
  peopleOf(share).map(([entry]) => describeRecipient(account, entry).name);

function Audience({ item }: { item: SharedItem }) {
  const { share } = item;
  const names = recipientsOf(item);
  return (
    <div class="row">
      {names.length > 0 ? formatList(names) : hasEntries(share) && <Badge>Hidden from the folders above</Badge>}
      {share.publicUrl !== null && (
        <Badge tone={hasExpired(share) ? 'neutral' : 'info'}>Link · {describeExpiry(share)}</Badge>
      )}
    </div>
  );
}

const GIVEN: Column<SharedItem>[] = [
  NAME,
  { header: 'Shared with', kind: 'text', cell: (item) => <Audience item={item} /> },
  {
    header: 'Actions',
    kind: 'actions',
    cell: (item) => (
      <Button small label={`Manage ${displayName(item)}`} onClick={() => showShareDialog(item)}>
        Manage
      </Button>
    ),
  },
];

interface ListProps {
  columns: Column<SharedItem>[];
  load(session: Session): Promise<SharedItem[]>;
  empty: ComponentChildren;
}

function SharedList({ columns, load, empty }: ListProps) {
  const resource = useResource((signal) => load(client(signal)), []);
  const search = useSignal('');
  const showsHidden = useSignal(false);
  const matches = (item: SharedItem) =>
    search.value === '' ||
    [item.account, labelText(item.account), `${item.bucket}/${item.name}`, ...recipientsOf(item)].some((text) =>
      text.toLowerCase().includes(search.value.toLowerCase()),
    );
  const isListed = (item: SharedItem) => showsHidden.value || !item.hiddenBy?.length;
  const hiddenCount = resource.data?.filter((item) => item.hiddenBy?.length).length ?? 0;
  const hasSearch = (resource.data?.length ?? 0) > ROWS_WITHOUT_SEARCH || search.value !== '';
  const nothing = search.value === '' ? 'You have hidden all shares' : 'Nothing matches your search';
  return (
    <Card flush>
      {(hasSearch || hiddenCount > 0) && (
        <div class="toolbar">
          {hasSearch && (
            <Search
              label="Search names and people"
              value={search.value}
              onChange={(value) => {
                search.value = value;
              }}
            />
          )}
          {hiddenCount > 0 && (
            <Checkbox
              label={`Show hidden shares (${hiddenCount})`}
              checked={showsHidden.value}
              onChange={() => {
                showsHidden.value = !showsHidden.value;
              }}
            />
          )}
        </div>
      )}
      <Loaded resource={resource}>
        {(items) => (
          <Table
            stacked
            label="Shared items"
            columns={columns}
            rows={items.filter(isListed).filter(matches)}
            rowKey={({ share }) => share.path}
            pageRows={PAGE_ROWS}
            empty={items.length === 0 ? empty : <Empty icon="search" title={nothing} />}
          />
        )}
      </Loaded>
    </Card>
  );
}

async function listReceived(session: Session): Promise<SharedItem[]> {
  const [items, hidden] = await Promise.all([
    listSharers(session).then((accounts) => listItems(session, accounts)),
    listHiddenShares(session),
  ]);
  const received = items.filter(({ right }) => right !== undefined);
  if (hidden === null) return received;
  return received.map((item) => ({
    ...item,
    hiddenBy: Object.values(hidingIdsOf(item)).filter((id) => hidden.includes(id)),
  }));
}

async function listGiven(session: Session): Promise<SharedItem[]> {
  const items = await listItems(session, [session.account]);
  const readersAt = indexReaders((await fetchOpenPaths(session, 'shares'))?.paths ?? []);
  return items.map((item) => ({ ...item, share: withoutRemoved(item.share, readersAt(item.bucket, item.sharedName)) }));
}

export function SharedWithMePage() {
  const empty = (
    <Empty icon="group" title="Nothing is shared with you yet">
      Files and folders that others share with you appear here.
    </Empty>
  );
  return (
    <Page title="Shared with me">
      <OwnNameCard />
      <SharedList columns={RECEIVED} load={listReceived} empty={empty} />
    </Page>
  );
}

export function SharedByMePage() {
  const empty = (
    <Empty icon="share" title="No shares or links yet">
      Choose “Share” in the menu of a file or a folder.
    </Empty>
  );
  return (
    <Page title="Shared by me">
      <SharedList columns={GIVEN} load={listGiven} empty={empty} />
      <OtherAccessCard />
      <GroupsCard />
    </Page>
  );
}
