/** The changes in the cluster: the node's history, continued by the stream. */
import { useSignal } from '@preact/signals';
import { useLayoutEffect, useMemo } from 'preact/hooks';
import { plainText } from '../../../../web/format.ts';
import { query, setQuery } from '../../../../web/router.ts';
import { api } from '../../api.ts';
import { useResource } from '../../resource.ts';
import { can } from '../../session.ts';
import { onEvent } from '../../stream.ts';
import { Badge, Button, Card, Checkbox, type Column, Empty, Loaded, Table, Time, type Tone } from '../../ui.ts';
import type { EventView } from '../../views.ts';
import { DownloadButton, Footer, NoMatch, PAGE_ROWS, readFilter, Toolbar } from './log-parts.tsx';

/** The size of a node's history, and the most that one request returns. */
const MAX_EVENTS = 10_000;
const REQUEST_EVENTS = 1000;

const ROUTINE_NOTE = 'Routine events, such as the successful steps of schedules and backups, are hidden.';

/** The events that report a problem. */
const TONES: Partial<Record<EventView['type'], Tone>> = {
  'volume.writesLost': 'danger',
  'scrub.damaged': 'danger',
  'scrub.blocksDamaged': 'danger',
  'node.failed': 'danger',
  'schedule.superseded': 'danger',
  'gc.failed': 'warning',
  'schedule.failed': 'warning',
  'scrub.stalled': 'warning',
  'volume.takenOver': 'warning',
  'volume.lockBroken': 'warning',
  'volume.lossAccepted': 'warning',
  'cluster.recovered': 'warning',
};

const KINDS = [
  ['', 'All kinds', () => true],
  ['problems', 'Problems', (type) => type in TONES],
  ['volumes', 'Volumes', (type) => /^(volume|trash)\./.test(type)],
  ['cluster', 'Nodes and cluster', (type) => /^(node|cluster|health)\./.test(type)],
  ['maintenance', 'GC and scrub', (type) => /^(gc|scrub)\./.test(type)],
  ['schedules', 'Schedules and standby', (type) => /^(schedule|standby)\./.test(type)],
  ['access', 'Users and tokens', (type) => /^(account|user|key|token|invitation)\.|secretRotated/.test(type)],
] as const satisfies readonly (readonly [string, string, (type: string) => boolean])[];
const KIND_OPTIONS = KINDS.map(([value, text]) => [value, text] as const);

const COLUMNS: Column<EventView>[] = [
  { header: 'Time', cell: ({ time }) => <Time exact value={time} /> },
  { header: 'Event', kind: 'text', cell: ({ message }) => plainText(message) },
  { header: 'Type', hide: 'narrow', cell: ({ type }) => <Badge tone={TONES[type]}>{type}</Badge> },
  { header: 'Volume', kind: 'actions', hide: 'medium', cell: (event) => <Subject event={event} /> },
];

export function EventLog() {
  const filter = readFilter(KIND_OPTIONS);
  const rowLimit = useSignal(PAGE_ROWS);
  const wanted = filter.isActive || rowLimit.value > PAGE_ROWS ? MAX_EVENTS : PAGE_ROWS;
  const skipRoutine = !query.value.has('routine');
  const live = useLiveEvents(skipRoutine);
  const history = useResource((signal) => loadHistory(wanted, skipRoutine, signal), [wanted, skipRoutine], {
    keepPrevious: true,
  });
  /** While this is set, newer events are not shown. */
  const pausedAt = useSignal<string | null>(null);

  const [, , hasKind] = KINDS.find(([value]) => value === filter.kind)!;
  const matches = ({ type, message, volumes, nodes }: EventView) =>
    hasKind(type) && filter.matches([type, message, ...nodes, ...volumes.map(({ name }) => name)]);
  const togglePause = () => {
    pausedAt.value = pausedAt.value === null ? (live.at(-1)?.id ?? history.data?.lastId ?? null) : null;
  };
  const showMore = () => {
    rowLimit.value += PAGE_ROWS;
  };
  const renderLog = ({ events, lastId, more }: Awaited<ReturnType<typeof loadHistory>>) => {
    const all = [...live.filter((event) => isAfter(event, lastId)).reverse(), ...events].slice(0, MAX_EVENTS);
    const paused = pausedAt.value;
    const found = all.filter((event) => (paused === null || !isAfter(event, paused)) && matches(event));
    const rows = found.slice(0, rowLimit.value);
    const note = skipRoutine ? ROUTINE_NOTE : '';
    const empty = filter.isActive ? <NoMatch>{note}</NoMatch> : <NoEvents note={note} />;
    const total = more && wanted < MAX_EVENTS ? null : found.length;
    return (
      <>
        <Table stacked label="Events" columns={COLUMNS} rows={rows} empty={empty} rowKey={({ id }) => id} />
        {rows.length > 0 && <Footer shown={rows.length} total={total} showMore={showMore} />}
      </>
    );
  };
  return (
    <Card flush>
      <Toolbar searchLabel="Search events" kinds={KIND_OPTIONS} filter={filter}>
        <Checkbox
          label="Show routine events"
          checked={!skipRoutine}
          onChange={() => setQuery({ routine: skipRoutine ? '1' : null })}
        />
        <Button onClick={togglePause}>{pausedAt.value === null ? 'Pause' : 'Resume'}</Button>
        <DownloadButton
          name="events"
          rows={async () => (await loadHistory(MAX_EVENTS, skipRoutine)).events.filter(matches)}
        />
      </Toolbar>
      <Loaded resource={history}>{renderLog}</Loaded>
    </Card>
  );
}

function Subject({ event: { type, volumes } }: { event: EventView }) {
  const [volume] = volumes;
  if (volume === undefined || !type.startsWith('volume.') || type === 'volume.removed') return null;
  const label = `Show volume ${volume.name}`;
  return (
    <Button kind="quiet" small label={label} href={`#/volumes/${volume.id}`}>
      Show volume
    </Button>
  );
}

function NoEvents({ note }: { note: string }) {
  const action = can('createVolume') && <Button href="#/volumes">Go to the volumes</Button>;
  return (
    <Empty icon="event" title="No events yet" action={action}>
      Changes appear here as they happen. The history starts again when all nodes have restarted at once. {note}
    </Empty>
  );
}

/** Returns the events that the stream has delivered since the history was requested, oldest first. */
function useLiveEvents(skipRoutine: boolean): readonly EventView[] {
  const events = useMemo<EventView[]>(() => [], [skipRoutine]);
  const received = useSignal(0);
  useLayoutEffect(
    () =>
      onEvent((event) => {
        if (skipRoutine && event.routine) return;
        if (events.push(event) > 2 * MAX_EVENTS) events.splice(0, MAX_EVENTS);
        received.value++;
      }),
    [skipRoutine],
  );
  return received.value === 0 ? [] : events;
}

async function loadHistory(wanted: number, skipRoutine: boolean, signal?: AbortSignal) {
  const limit = Math.min(wanted, REQUEST_EVENTS);
  const history = await api('listEvents', { query: { limit, skipRoutine } }, signal);
  while (history.more && history.events.length < wanted) {
    const { events, more } = await api(
      'listEvents',
      { query: { limit, skipRoutine, before: history.events.at(-1)!.id } },
      signal,
    );
    history.events.push(...events);
    history.more = more;
  }
  return history;
}

function isAfter({ id }: EventView, other: string): boolean {
  return Number(id) > Number(other);
}
