/** The page of an account, a bucket or a folder. */
import { navigate, path } from '../../../web/router.ts';
import { Badge, Button, Empty, Menu, Page, showDialog } from '../../../web/ui.ts';
import { client, isAdmin } from '../api.ts';
import { downloadZip } from '../downloads.ts';
import { ancestorsOf, displayName, hrefOf, type Place, placeAt, SNAPSHOTS } from '../places.ts';
import { canShare, showShareDialog } from '../sharing/dialog.tsx';
import { DropZone, UploadButtons } from '../uploads/controls.tsx';
import { useAccess } from './access.ts';
import { BucketActions, Buckets } from './buckets.tsx';
import { NewFolderDialog } from './create.tsx';
import { FileList } from './file-list.tsx';
import { useListView } from './view.ts';

function titleOf(place: Place): string {
  if (place.bucket !== '') return displayName(place);
  return place.account === client().account ? 'Files' : `Files of ${place.account}`;
}

export function FilesPage() {
  const folder = placeAt(path.value) ?? { account: client().account, bucket: '', name: '' };
  const view = useListView(folder);
  const access = useAccess(folder);
  if (folder.bucket === '')
    return (
      <Page title={titleOf(folder)} actions={<BucketActions account={folder.account} />}>
        <FileList view={view} access={access}>
          <Buckets account={folder.account} />
        </FileList>
      </Page>
    );
  const isListed = view.listing.data !== undefined;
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
      actions={actions}
    >
      {canWrite && <DropZone folder={folder} />}
      <FileList view={view} access={access}>
        <Empty icon="folder" title="This folder is empty">
          {canWrite && 'Drop files here to upload them.'}
        </Empty>
      </FileList>
    </Page>
  );
}
