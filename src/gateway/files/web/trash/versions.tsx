/** The versions of a file. */
import { useSignal } from '@preact/signals';
import { Container } from '../../../../object-client/container.ts';
import { listVersions, type ObjectView } from '../../../../object-client/objects/list.ts';
import { CursorPager } from '../../../web/components/pager.tsx';
import { formatBytes, formatDateTime } from '../../../web/format.ts';
import {
  Badge,
  Button,
  type Column,
  confirmAction,
  Dialog,
  Empty,
  Loaded,
  Notice,
  showDialog,
  Table,
  Time,
  toast,
} from '../../../web/ui.ts';
import { client, isAdmin } from '../api.ts';
import { downloadFile } from '../downloads.ts';
import { displayName, type Entry, type Place, SNAPSHOTS } from '../places.ts';
import { notifyChange, useResource } from '../resource.ts';
import { isReadOnly } from '../rights.ts';

const PAGE_ROWS = 50;

export const canListVersions = ({ account, bucket, isFolder }: Entry): boolean =>
  isAdmin(account) && bucket !== SNAPSHOTS && !isFolder;

export const showVersionsDialog = (place: Place): void => showDialog(<VersionsDialog place={place} />);

function VersionsDialog({ place }: { place: Place }) {
  const markers = useSignal<string[]>([]);
  const marker = markers.value.at(-1);
  const resource = useResource(
    (signal) => {
      const bucket = new Container(client(signal), place.account, place.bucket);
      return Promise.all([listVersions(bucket, place.name, PAGE_ROWS, marker), bucket.getVersioning()]);
    },
    [marker],
    { keepPrevious: true },
  );
  return (
    <Dialog wide title={`Versions of “${displayName(place)}”`}>
      <Loaded resource={resource}>
        {([{ versions, next }, versioning]) => (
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
              rowKey={({ versionId }) => versionId!}
              empty={<Empty icon="history" title="The file no longer exists" />}
            />
            <CursorPager
              markers={markers.value}
              next={next}
              isLoading={resource.isPrevious}
              onTurn={(target) => {
                markers.value = target;
              }}
            />
          </>
        )}
      </Loaded>
    </Dialog>
  );
}

const titleOf = ({ modifiedAt }: ObjectView) => `the version of ${formatDateTime(modifiedAt!)}`;

function columnsOf(place: Place, canRestore: boolean): Column<ObjectView>[] {
  const actions = (version: ObjectView) => (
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
        onClick={() => downloadFile(place, version.versionId)}
      />
    </div>
  );
  const summary = ({ modifiedAt, kind, bytes }: ObjectView) => (
    <>
      <Time exact value={modifiedAt} />
      <span class="hint">{kind === 'delete-marker' ? 'Deleted or moved' : formatBytes(bytes)}</span>
    </>
  );
  return [
    { header: 'Version', cell: summary },
    { header: 'Actions', kind: 'actions', cell: (version) => version.kind !== 'delete-marker' && actions(version) },
  ];
}

function confirmRestore(place: Place, version: ObjectView): void {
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
      await container
        .copy({ container, name: place.name, versionId: version.versionId }, place.name)
        .finally(notifyChange);
      toast(`Restored ${titleOf(version)}.`);
    },
  });
}
