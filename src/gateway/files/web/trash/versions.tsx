/** The versions of a file, also from before its moves. */
import { Container } from '../../../../object-client/container.ts';
import {
  deleteVersion,
  type FileVersion,
  listHistory,
  MAX_VERSIONS,
} from '../../../../object-client/objects/history.ts';
import { Trash } from '../../../../object-client/objects/trash.ts';
import { QuotaError } from '../../../../object-client/responses.ts';
import { formatBytes, formatCount, formatDateTime } from '../../../web/format.ts';
import {
  Badge,
  Button,
  type Column,
  confirmAction,
  Dialog,
  Empty,
  Loaded,
  Name,
  Notice,
  showDialog,
  Table,
  Time,
  toast,
} from '../../../web/ui.ts';
import { client, isAdmin } from '../api.ts';
import { downloadFile } from '../downloads.ts';
import { displayName, type Entry, locationOf, type Place, SNAPSHOTS } from '../places.ts';
import { notifyChange, useResource } from '../resource.ts';
import { isReadOnly } from '../rights.ts';

const PAGE_ROWS = 50;

export const canListVersions = ({ account, bucket, isFolder }: Entry): boolean =>
  isAdmin(account) && bucket !== SNAPSHOTS && !isFolder;

export const showVersionsDialog = (place: Place): void => showDialog(<VersionsDialog place={place} />);

function VersionsDialog({ place }: { place: Place }) {
  const resource = useResource((signal) => {
    const bucket = new Container(client(signal), place.account, place.bucket);
    return Promise.all([listHistory(bucket, place.name), bucket.getVersioning()]);
  }, []);
  return (
    <Dialog wide title={`Versions of “${displayName(place)}”`}>
      <Loaded resource={resource}>
        {([versions, versioning]) => (
          <>
            {versioning !== 'on' && (
              <Notice>
                This bucket does not keep what is overwritten. Turn on its trash to keep and restore versions.
              </Notice>
            )}
            <Table
              label="Versions"
              columns={columnsOf(place, versioning === 'on' && !isReadOnly())}
              rows={versions}
              rowKey={({ name, versionId }) => `${versionId}/${name}`}
              pageRows={PAGE_ROWS}
              empty={<Empty icon="history" title="The file no longer exists" />}
            />
            {versions.length >= MAX_VERSIONS && (
              <Notice>Only the newest {formatCount(MAX_VERSIONS)} are listed.</Notice>
            )}
          </>
        )}
      </Loaded>
    </Dialog>
  );
}

const titleOf = ({ modifiedAt }: FileVersion) => `the version of ${formatDateTime(modifiedAt!)}`;

function columnsOf(place: Place, canRestore: boolean): Column<FileVersion>[] {
  const actions = (version: FileVersion) => (
    <div class="row">
      {version.latest && <Badge tone="info">Current</Badge>}
      {canRestore && !version.latest && (
        <Button small label={`Restore ${titleOf(version)}`} onClick={() => confirmRestore(place, version)}>
          Restore
        </Button>
      )}
      <Button
        small
        kind="quiet"
        icon="download"
        label={`Download ${titleOf(version)}`}
        onClick={() => downloadFile({ ...place, name: version.name }, version.versionId)}
      />
      {!isReadOnly() && !version.latest && (
        <Button
          small
          kind="quiet"
          icon="remove"
          label={`Delete ${titleOf(version)}`}
          onClick={() => confirmDeletion(place, version)}
        />
      )}
    </div>
  );
  const summary = ({ modifiedAt, name, bytes, isOfOtherFile }: FileVersion) => (
    <>
      <Time exact value={modifiedAt} />
      <span class="hint">
        {formatBytes(bytes)}
        {isOfOtherFile && ', of an earlier file with this name'}
      </span>
      {name !== place.name && (
        <span class="hint">
          <Name wrap text={`as ${name}`} />
        </span>
      )}
    </>
  );
  return [
    { header: 'Version', cell: summary },
    { header: 'Actions', kind: 'actions', cell: actions },
  ];
}

function confirmRestore(place: Place, version: FileVersion): void {
  confirmAction({
    title: `Restore ${titleOf(version)}?`,
    body: (
      <p>Everyone with access to the file then sees this content. The current content stays as an earlier version.</p>
    ),
    action: 'Restore',
    async run() {
      const container = new Container(client(), place.account, place.bucket);
      if ((await container.getVersioning()) !== 'on')
        throw new Error('the bucket no longer keeps versions, so the current content would be lost. Turn on its trash');
      const from = { name: version.name, versionId: version.versionId! };
      const trash = new Trash(client(), locationOf({ ...place, isFolder: false }));
      await container
        .copy({ container, ...from }, place.name)
        // A copy keeps the version in the list, and so is preferred. Its error says how to make room.
        .catch((error) =>
          error instanceof QuotaError ? trash.revert(from).catch(() => Promise.reject(error)) : Promise.reject(error),
        )
        .finally(notifyChange);
      toast(`Restored ${titleOf(version)}.`);
    },
  });
}

function confirmDeletion(place: Place, version: FileVersion): void {
  confirmAction({
    title: `Delete ${titleOf(version)}?`,
    body: <p>The current content and the other versions stay. You cannot undo it.</p>,
    action: 'Delete forever',
    danger: true,
    async run() {
      await deleteVersion(new Container(client(), place.account, place.bucket), version).finally(notifyChange);
      toast(`Deleted ${titleOf(version)}.`);
    },
  });
}
