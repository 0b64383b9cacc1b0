/** The backups in one target, as the dashboard's node sees it. */
import { useSignal } from '@preact/signals';
import type { BackupList, BackupView } from '../../../../../api/backup-views.ts';
import { api } from '../../api.ts';
import { formatBytes } from '../../format.ts';
import { useResource } from '../../resource.ts';
import { query, setQuery } from '../../router.ts';
import { jobs } from '../../stream.ts';
import {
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
  Table,
  Time,
} from '../../ui.ts';
import { JobSummary } from '../jobs/parts.tsx';
import { useSchedules } from '../schedules/list.tsx';
import { confirmRemoval, showCreate, showRestore, titleOf, verify } from './dialogs.tsx';

const MAX_ROWS = 200;

const backupJobs = () => jobs.value?.jobs.filter(({ kind }) => kind.startsWith('backup-')) ?? [];

export function BackupsPage() {
  const targets = [...new Set(useSchedules().data?.flatMap(({ target }) => target ?? []))];
  const target = query.value.get('target') ?? targets[0] ?? '';
  const open = (event: SubmitEvent) => {
    event.preventDefault();
    setQuery({ target: String(new FormData(event.target as HTMLFormElement).get('target')).trim() });
  };
  const running = backupJobs().filter(({ state }) => state === 'running');
  const create = (
    <Button kind="primary" icon="plus" onClick={() => showCreate(target)}>
      Create backup
    </Button>
  );
  const choose = (
    <Empty icon="backup" title="Choose a target">
      A target has everything that a restore needs, so you can also open that of another cluster.
    </Empty>
  );
  return (
    <Page
      title="Backups"
      actions={create}
      description="Incremental copies of volumes, in an S3 bucket or a directory outside the cluster."
    >
      <form class="row nowrap" onSubmit={open}>
        <div class="grow">
          <Field
            bare
            key={target}
            label="Target"
            name="target"
            list="targets"
            initial={target}
            placeholder="s3://BUCKET/PREFIX, or a directory on the node"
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
      {running.map((job) => (
        <Card key={job.id}>
          <JobSummary job={job} />
        </Card>
      ))}
      <Card flush>{target === '' ? choose : <Backups key={target} target={target} />}</Card>
    </Page>
  );
}

function Backups({ target }: { target: string }) {
  const search = useSignal('');
  const lastJob = backupJobs().find(({ state }) => state !== 'running')?.id;
  // A listing reads every manifest, so the single backups of a scheduled run do not refresh it.
  const list = useResource((signal) => api('listBackups', { query: { target } }, signal), [lastJob], {
    refreshOn: ({ type }) => type === 'schedule.finished' || type === 'schedule.failed',
    keepPrevious: true,
  });
  const setSearch = (text: string) => {
    search.value = text;
  };
  const content = ({ backups, unreadable }: BackupList) => {
    const text = search.value.trim().toLowerCase();
    const matches = backups.filter(({ id, volume, schedule, snapshotAt }) =>
      [id, volume, schedule?.name, snapshotAt].some((field) => field?.toLowerCase().includes(text)),
    );
    const title = text === '' ? 'No backups in this target' : 'No backup matches';
    const empty = <Empty icon="backup" title={title} />;
    return (
      <>
        <div class="toolbar">
          <Search label="Search backups" value={search.value} onChange={setSearch} />
          <Button icon="refresh" onClick={list.reload}>
            Refresh
          </Button>
          <Button disabled={backups.length === 0} onClick={() => verify(target, [])}>
            Verify all
          </Button>
        </div>
        {unreadable.slice(0, MAX_ROWS).map((entry) => unreadableNotice(target, entry))}
        <Table
          label="Backups"
          stacked
          columns={columnsOf(target)}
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

function unreadableNotice(target: string, { id, problem }: BackupList['unreadable'][number]) {
  const remove = () => confirmRemoval(target, id, 'The unreadable backup');
  const action = (
    <Button small label={`Remove ${id}`} onClick={remove}>
      Remove
    </Button>
  );
  return (
    <Notice tone="warning" action={action}>
      <Name wrap text={`Unreadable: ${problem}`} />
    </Notice>
  );
}

function columnsOf(target: string): Column<BackupView>[] {
  const actions = (backup: BackupView) => (
    <Menu
      small
      label={`Actions for backup ${backup.id}`}
      items={[
        { text: 'Restore', onClick: () => showRestore(target, backup) },
        { text: 'Verify', onClick: () => verify(target, [backup.id]) },
        { text: 'Remove', danger: true, onClick: () => confirmRemoval(target, backup.id, titleOf(backup)) },
      ]}
    />
  );
  return [
    {
      header: 'Volume',
      kind: 'main',
      cell: ({ volume }) => <Name text={volume} />,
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
