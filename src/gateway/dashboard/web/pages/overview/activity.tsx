/** What happens now, and what happened last. */

import { nowMs } from '../../../../web/clock.ts';
import { formatList, plainText, plural } from '../../../../web/format.ts';
import { connection, events, jobs, load } from '../../stream.ts';
import { Badge, Button, Card, Icon, Loading, Name, Time } from '../../ui.ts';
import type { EventView } from '../../views.ts';
import { JobSummary } from '../jobs/parts.tsx';

const MAX_JOBS = 4;
const MAX_MOVES = 3;
const MAX_EVENTS = 6;
/** A handover takes milliseconds, so a move stays on the page for this long. */
const MOVE_SHOWN_MS = 2 * 60_000;

const isMove = ({ type }: EventView) => type === 'volume.migrated' || type === 'volume.takenOver';

export function Activity() {
  // Events have the time of the node, from which the browser's clock may differ.
  const nodeTime = load.value?.time;
  const since = (nodeTime === undefined ? nowMs() : Date.parse(nodeTime)) - MOVE_SHOWN_MS;
  const moves = (events.value ?? []).filter((event) => isMove(event) && Date.parse(event.time) > since);
  const running = jobs.value?.jobs.filter(({ state }) => state === 'running') ?? [];
  const missing = jobs.value?.missing ?? [];
  const isKnown = connection.value === 'live' && jobs.value !== null;
  const notes = [
    moves.length > MAX_MOVES && `${plural(moves.length - MAX_MOVES, 'more move')} in the last two minutes.`,
    running.length > MAX_JOBS && `${plural(running.length - MAX_JOBS, 'more job')} running.`,
    !isKnown && 'The running jobs are unknown.',
    isKnown && running.length + moves.length + missing.length === 0 && 'No job is running, and no volume is moving.',
    isKnown && missing.length > 0 && `The jobs of ${formatList(missing)} are unknown.`,
  ].filter((note) => note !== false);
  const actions = (
    <Button kind="quiet" small href="#/jobs">
      All jobs
    </Button>
  );
  return (
    <Card title="Activity" actions={actions} flush>
      <ul class="list">
        {moves.slice(0, MAX_MOVES).map((event) => (
          <Move key={event.id} event={event} />
        ))}
        {isKnown &&
          running.slice(0, MAX_JOBS).map((job) => (
            <li key={job.id}>
              <JobSummary job={job} />
            </li>
          ))}
        {notes.length > 0 && <li class="muted">{notes.join(' ')}</li>}
      </ul>
    </Card>
  );
}

function Move({ event: { type, time, volumes, nodes } }: { event: EventView }) {
  const [to, from] = nodes;
  const isTakeover = type === 'volume.takenOver';
  return (
    <li class="move">
      <div class="row spread nowrap">
        <Name text={volumes[0]!.name} href={`#/volumes/${volumes[0]!.id}`} />
        <Badge tone={isTakeover ? 'warning' : 'info'}>{isTakeover ? 'Taken over' : 'Migrated'}</Badge>
      </div>
      <div class="row spread nowrap muted small">
        <span class="row nowrap">
          {from && (
            <>
              <span class="visually-hidden">from </span>
              <Name text={from} />
            </>
          )}
          <Icon name="right" />
          <span class="visually-hidden"> to </span>
          {to && <Name text={to} />}
        </span>
        <Time value={time} />
      </div>
    </li>
  );
}

export function RecentEvents() {
  const actions = (
    <Button kind="quiet" small href="#/events">
      All events
    </Button>
  );
  const item = ({ id, message, time }: EventView) => (
    <li key={id} class="recent-event">
      <span title={plainText(message)}>{plainText(message)}</span> <Time value={time} />
    </li>
  );
  const notable = events.value?.filter(({ routine }) => !routine) ?? [];
  const none = events.value?.length ? 'Only routine events.' : 'No events yet.';
  const list = (
    <ul class="list">{notable.length > 0 ? notable.slice(0, MAX_EVENTS).map(item) : <li class="muted">{none}</li>}</ul>
  );
  return (
    <Card title="Recent events" actions={actions} flush>
      {events.value === null ? <Loading /> : list}
    </Card>
  );
}
