/** The page of an account, a bucket or a folder. */
import { Container } from '../../../../object-client/container.ts';
import { navigate, path } from '../../../web/router.ts';
import { Badge, Button, Empty, Menu, Page, showDialog } from '../../../web/ui.ts';
import { client, isAdmin } from '../api.ts';
import { downloadZip } from '../downloads.ts';
import { isFolderMissing } from '../folder-watch.ts';
import { ancestorsOf, displayName, hrefOf, keyOf, type Place, placeAt, SNAPSHOTS } from '../places.ts';
import { useResource } from '../resource.ts';
import { canShare, showShareDialog } from '../sharing/dialog.tsx';
import { labelText } from '../sharing/labels.ts';
import { useAccess } from '../sharing/place-access.ts';
import { FolderReaders } from '../sharing/readers.tsx';
import { DropZone, UploadButtons } from '../uploads/controls.tsx';
import { BucketActions, Buckets } from './buckets.tsx';
import { NewFolderDialog } from './create.tsx';
import { FileList } from './file-list.tsx';
import { type ListView, useListView } from './view.ts';

function titleOf(place: Place): string {
  if (place.bucket !== '') return displayName(place);
  return place.account === client().account ? 'Files' : `Files of ${labelText(place.account)}`;
}

function useIsMissing({ folder, listing: { data } }: ListView): boolean {
  const isEmpty = folder.name !== '' && data?.search === '' && data.entries.length === 0;
  const check = async (signal: AbortSignal) =>
    isEmpty && isFolderMissing(new Container(client(signal), folder.account, folder.bucket), folder);
  return useResource(check, [keyOf(folder), isEmpty]).data === true;
}

export function FilesPage() {
  const folder = placeAt(path.value) ?? { account: client().account, bucket: '', name: '' };
  const view = useListView(folder);
  const access = useAccess(folder, view.listing.data?.entries);
  const isMissing = useIsMissing(view);
  if (folder.bucket === '')
    return (
      <Page title={titleOf(folder)} actions={<BucketActions account={folder.account} />}>
        <FileList view={view} access={access}>
          <Buckets account={folder.account} />
        </FileList>
      </Page>
    );
  const isListed = view.listing.data !== undefined && !isMissing;
  const canWrite = isListed && access.canWrite(folder);
  const hasTrash = isAdmin() && folder.account === client().account && folder.bucket !== SNAPSHOTS;
  const actions = isListed && (
    <>
      {canShare(folder) && (
        <Button icon="share" label="Share this folder" onClick={() => showShareDialog(folder)}>
          Share
        </Button>
      )}
      {canWrite && (
        <Button icon="plus" onClick={() => showDialog(<NewFolderDialog folder={folder} />)}>
          New folder
        </Button>
      )}
      {canWrite && <UploadButtons folder={folder} />}
      <Menu
        label="More actions"
        items={[
          { text: 'Download as ZIP', onClick: () => downloadZip(folder) },
          hasTrash && {
            text: 'Open trash',
            onClick: () => navigate(`/trash?${new URLSearchParams({ bucket: folder.bucket, folder: folder.name })}`),
          },
          { text: 'Refresh', onClick: view.listing.reload },
        ]}
      />
    </>
  );
  return (
    <Page
      title={titleOf(folder)}
      parents={ancestorsOf(folder).map((place) => [titleOf(place), hrefOf(place)])}
      badges={isListed && access.isKnown && !canWrite && <Badge>Read-only</Badge>}
      description={isListed && folder.bucket !== SNAPSHOTS && <FolderReaders folder={folder} />}
      actions={actions}
    >
      {canWrite && <DropZone folder={folder} />}
      <FileList view={view} access={access}>
        {isMissing ? (
          <Empty icon="search" title="This folder does not exist">
            It may have been renamed, moved or deleted.
          </Empty>
        ) : (
          <Empty icon="folder" title="This folder is empty">
            {canWrite && 'Drop files here to upload them.'}
          </Empty>
        )}
      </FileList>
    </Page>
  );
}
