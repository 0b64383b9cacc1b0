/** The runs in one target. Accounts, buckets and objects are restored from them. */
import type { Output } from '../../../../../api/admin.ts';
import type { RunView } from '../../../../../api/backups/site.ts';
import { formatCount } from '../../../../web/format.ts';
import { api } from '../../api.ts';
import { Button, type Column, Empty, Loaded, Name, Status, Table, Time } from '../../ui.ts';
import { type Source, unreadableNotice } from './dialogs.tsx';
import { MAX_ROWS, useListing } from './listing.ts';
import { browseObjects } from './objects.tsx';
import { showRestoreByName } from './restore-dialogs.tsx';

export function Runs({ source }: { source: Source }) {
  const list = useListing((signal) => api('listBackupRuns', { query: source }, signal));
  const empty = (
    <Empty icon="backup" title="No runs in this target">
      A backup schedule for all volumes also stores objects and accounts.
    </Empty>
  );
  const content = ({ runs, unreadable }: Output<'listBackupRuns'>) => (
    <>
      {unreadable.slice(0, MAX_ROWS).map((entry) => unreadableNotice(source, entry))}
      <Table
        label="Runs"
        stacked
        columns={columnsOf(source)}
        rows={runs.toReversed()}
        pageRows={MAX_ROWS}
        rowKey={({ id }) => id}
        empty={empty}
      />
    </>
  );
  return <Loaded resource={list}>{content}</Loaded>;
}

function state({ isComplete, finishedAt }: RunView) {
  if (isComplete) return <Status tone="good">Complete</Status>;
  return <Status tone="warning">{finishedAt === null ? 'Unfinished' : 'Incomplete'}</Status>;
}

function columnsOf(source: Source): Column<RunView>[] {
  const actions = (run: RunView) => (
    <div class="row nowrap">
      <Button small label={`Browse run ${run.id}`} disabled={!run.isWholeSite} onClick={() => browseObjects(run.id)}>
        Browse
      </Button>
      <Button small label={`Restore from run ${run.id}`} onClick={() => showRestoreByName(source, run)}>
        Restore
      </Button>
    </div>
  );
  return [
    { header: 'Started', kind: 'main', cell: ({ startedAt }) => <Time exact value={startedAt} /> },
    { header: 'State', cell: state },
    { header: 'Volumes', kind: 'number', cell: (run) => `${formatCount(run.backups)} of ${formatCount(run.volumes)}` },
    { header: 'Accounts', kind: 'number', hide: 'medium', cell: ({ accounts }) => formatCount(accounts) },
    { header: 'Objects', kind: 'number', cell: ({ objects }) => formatCount(objects) },
    { header: 'Schedule', cell: ({ schedule }) => <Name text={schedule?.name ?? '–'} /> },
    { header: 'Id', hide: 'medium', cell: ({ id }) => <span class="mono">{id}</span> },
    { header: 'Actions', kind: 'actions', cell: actions },
  ];
}
