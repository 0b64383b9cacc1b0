/** The backups in one target, as the dashboard's node sees it. */
import { useSignal } from '@preact/signals';
import type { BackupList, BackupView } from '../../../../../api/backups/views.ts';
import { formatBytes, plural } from '../../../../web/format.ts';
import { query, setQuery } from '../../../../web/router.ts';
import { api } from '../../api.ts';
import { health } from '../../live-health.ts';
import { recentTargets } from '../../recent-targets.ts';
import {
  Badge,
  Button,
  Card,
  type Column,
  Empty,
  Field,
  Loaded,
  Menu,
  Name,
  Notice,
  Page,
  Search,
  Segments,
  Table,
  Time,
  toast,
} from '../../ui.ts';
import { JobSummary } from '../jobs/parts.tsx';
import { UnconfirmedNotice } from '../jobs/restore-outcomes.tsx';
import { useSchedules } from '../schedules/list.tsx';
import { StandbyCard, useStandby } from '../standby/card.tsx';
import { confirmRemoval, type Source, showCreate, titleOf, unreadableNotice, verify } from './dialogs.tsx';
import { backupJobs, MAX_ROWS, useListing } from './listing.ts';
import { Objects } from './objects.tsx';
import { showGroupRestore, showRestore, showRestoreByName } from './restore-dialogs.tsx';
import { Runs } from './runs.tsx';

const VIEWS = [
  [null, 'Volumes'],
  ['objects', 'Objects'],
  ['runs', 'Runs'],
] as const;

export function BackupsPage() {
  const standby = useStandby().data;
  const schedules = useSchedules().data;
  const configured = [...(schedules ?? []), standby].flatMap((each) => each?.target ?? []);
  // Until the schedules have loaded, the page must not open a target that it would then replace.
  const targets = [...new Set([...configured, ...(schedules ? recentTargets() : [])])];
  const target = query.value.get('target') ?? targets[0] ?? '';
  const source = { target, keyFile: query.value.get('keyFile') ?? undefined };
  const key = JSON.stringify(source);
  const view = VIEWS.find(([name]) => name === query.value.get('view'))?.[0] ?? null;
  const Listing = view === null ? Backups : { objects: Objects, runs: Runs }[view];
  const running = backupJobs().filter(({ state }) => state === 'running');
  const actions = (
    <>
      <Button disabled={target === ''} onClick={() => showRestoreByName(source)}>
        Restore by name
      </Button>
      <Button kind="primary" icon="plus" onClick={() => showCreate(source)}>
        Create backup
      </Button>
    </>
  );
  const choose = (
    <Empty icon="backup" title="Choose a target">
      A target has everything that a restore needs, so you can also open that of another cluster.
    </Empty>
  );
  return (
    <Page
      title="Backups"
      actions={actions}
      description="Incremental copies of volumes and objects, in an S3 bucket or a directory outside the cluster."
    >
      <ConfirmationReminder />
      <StandbyCard standby={standby} />
      <SourceForm key={key} source={source} targets={targets} />
      {running.map((job) => (
        <Card key={job.id}>
          <JobSummary job={job} />
        </Card>
      ))}
      {target !== '' && (
        <div class="row">
          <Segments label="View" options={VIEWS} value={view} onChange={(view) => setQuery({ view, run: null })} />
        </div>
      )}
      <Card flush>{target === '' ? choose : <Listing key={key} source={source} />}</Card>
    </Page>
  );
}

/** A component of its own, so that each health assessment does not render the whole page again. */
function ConfirmationReminder() {
  return health.value.findings.some(({ code }) => code === 'restore-unconfirmed') && <UnconfirmedNotice />;
}

function SourceForm({ source, targets }: { source: Source; targets: readonly string[] }) {
  const open = (event: SubmitEvent) => {
    event.preventDefault();
    const values = new FormData(event.target as HTMLFormElement);
    const keyFile = String(values.get('keyFile')).trim();
    // A key that was pasted in place of its path must not get into the browser's history.
    if (keyFile !== '' && !keyFile.startsWith('/')) toast('The key file is an absolute path on the node.', 'warning');
    else setQuery({ target: String(values.get('target')).trim(), keyFile, run: null, path: null });
  };
  return (
    <form class="row nowrap" onSubmit={open}>
      <div class="grow columns">
        <Field
          bare
          label="Target"
          name="target"
          list="targets"
          initial={source.target}
          placeholder="s3://BUCKET/PREFIX, or a directory on the node"
        />
        <Field
          bare
          label="Key file"
          name="keyFile"
          initial={source.keyFile}
          placeholder="Key file on the node (optional)"
        />
      </div>
      <datalist id="targets">
        {targets.map((each) => (
          <option value={each} />
        ))}
      </datalist>
      <button type="submit" class="button">
        Open
      </button>
    </form>
  );
}

function Backups({ source }: { source: Source }) {
  const search = useSignal('');
  const list = useListing((signal) => api('listBackups', { query: source }, signal));
  const setSearch = (text: string) => {
    search.value = text;
  };
  const content = ({ backups, unreadable, noTarget }: BackupList) => {
    const text = search.value.trim().toLowerCase();
    const matches = backups.filter(({ id, volume, schedule, snapshotAt, snapshotName }) =>
      [id, volume, snapshotName, schedule?.name, snapshotAt].some((field) => field?.toLowerCase().includes(text)),
    );
    const title = text === '' ? 'No backups in this target' : 'No backup matches';
    const empty = noTarget ? (
      <Empty icon="backup" title="There is no backup target here">
        Check the location, and that its file system is mounted.
      </Empty>
    ) : (
      <Empty icon="backup" title={title} />
    );
    return (
      <>
        <div class="toolbar">
          <Search label="Search backups" value={search.value} onChange={setSearch} />
          <Button icon="refresh" onClick={list.reload}>
            Refresh
          </Button>
          <Button disabled={backups.length === 0} onClick={() => verify(source, [])}>
            Verify all
          </Button>
        </div>
        {damageNotice(backups)}
        {unreadable.slice(0, MAX_ROWS).map((entry) => unreadableNotice(source, entry))}
        <Table
          label="Backups"
          stacked
          columns={columnsOf(source)}
          rows={matches.reverse()}
          pageRows={MAX_ROWS}
          rowKey={({ id }) => id}
          empty={empty}
        />
      </>
    );
  };
  return <Loaded resource={list}>{content}</Loaded>;
}

function damageNotice(backups: BackupList['backups']) {
  const count = backups.filter(({ damaged }) => damaged).length;
  if (count === 0) return null;
  return (
    <Notice tone="danger">
      The last verification has found {plural(count, 'damaged backup')}. A new backup of the same data repairs the
      damage. Verify again afterwards.
    </Notice>
  );
}

function volumeCell(backup: BackupList['backups'][number]) {
  const { volume, snapshotName, group, damaged, sourceDamage, syncFailure } = backup;
  const origin = [snapshotName, group && `in a group of ${plural(group.members, 'volume')}`].filter(Boolean).join(', ');
  return (
    <>
      <div>
        <Name text={volume} /> {damaged && <Badge tone="danger">Damaged</Badge>}{' '}
        {sourceDamage !== undefined && <Badge tone="warning">Taken of damaged data</Badge>}
        {syncFailure !== undefined && <Badge tone="warning">May lack recent files</Badge>}
      </div>
      {origin !== '' && (
        <div class="muted small">
          <Name text={origin} />
        </div>
      )}
    </>
  );
}

function columnsOf(source: Source): Column<BackupView>[] {
  const actions = (backup: BackupView) => (
    <Menu
      small
      label={`Actions for backup ${backup.id}`}
      items={[
        { text: 'Restore', onClick: () => showRestore(source, backup) },
        backup.group != null && { text: 'Restore group', onClick: () => showGroupRestore(source, backup) },
        { text: 'Verify', onClick: () => verify(source, [backup.id]) },
        { text: 'Remove', danger: true, onClick: () => confirmRemoval(source, backup.id, titleOf(backup)) },
      ]}
    />
  );
  return [
    {
      header: 'Volume',
      kind: 'main',
      cell: volumeCell,
      sortBy: ({ volume }) => volume,
    },
    {
      header: 'Point in time',
      cell: ({ snapshotAt }) => <Time exact value={snapshotAt} />,
      sortBy: ({ snapshotAt }) => snapshotAt,
    },
    { header: 'Size', kind: 'number', cell: ({ size }) => formatBytes(size), sortBy: ({ size }) => size },
    {
      header: 'Data',
      kind: 'number',
      hide: 'medium',
      cell: ({ dataBytes }) => formatBytes(dataBytes),
      sortBy: ({ dataBytes }) => dataBytes,
    },
    {
      header: 'Schedule',
      cell: ({ schedule }) => <Name text={schedule?.name ?? '–'} />,
      sortBy: ({ schedule }) => schedule?.name ?? null,
    },
    { header: 'Id', hide: 'medium', cell: ({ id }) => <span class="mono">{id}</span> },
    { header: 'Actions', kind: 'actions', cell: actions },
  ];
}
