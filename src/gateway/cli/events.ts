/** `archipelago events`: the recent changes in the cluster, and the new ones as they happen. */
import { once } from 'node:events';
import { type Command, Option } from 'commander';
import { AdminClient, type AdminRequest } from '../../api/client/client.ts';
import { currentContext, isRemote, locate } from '../../api/client/locate.ts';
import { type EventView, MAX_LISTED_EVENTS } from '../../api/events.ts';
import { parseRowLimit } from '../../api/text/arguments.ts';
import { ArchipelagoError, escapeJsonControls } from '../../base/index.ts';
import { printDiagnostic, table } from '../../terminal/output.ts';
import { visible } from '../../terminal/text.ts';
import { displayTime } from '../../terminal/times.ts';
import { addLeaf, type CliSession, type CommandContext } from './leaf.ts';

const DEFAULT_LIMIT = 20;
const MAX_LIMIT = 999_999_999;
/** The width of the longest event type. */
const TYPE_COLUMNS = 21;

interface EventOptions {
  follow?: true;
  after?: string;
  limit?: string;
  skipRoutine?: true;
}

export function addEventsCommand(program: Command, session: CliSession): void {
  addLeaf<EventOptions>(program, session, {
    usage: 'events',
    summary: 'Show the recent changes in the cluster, or follow them',
    details:
      'Events are printed oldest first. With --follow the command runs until it is interrupted: it reconnects after ' +
      'a failure and resumes, so each change appears once, and --json prints one object per line. If events were ' +
      'lost, a line of the type `reset` says so.',
    options: [
      new Option('-f, --follow', 'keep printing new events'),
      new Option('--after <id>', 'show all events after this one').conflicts('limit'),
      new Option('--limit <count>', `number of recent events to show (default: ${DEFAULT_LIMIT})`),
      new Option('--skip-routine', 'omit the successful steps of schedules, backups and garbage collection'),
    ],
    examples: ['events', 'events --follow', 'events --follow --json --after 4821000000000137'],
    async run(context) {
      const { options, api } = context;
      if (options.follow) return follow(context);
      const { events } = await recentEvents(api, options);
      const rows = events.map(({ id, time, type, message }) => [id, displayTime(time), type, message]);
      const text =
        rows.length === 0 ? 'There are no events.' : table(['ID', 'TIME', 'TYPE', 'MESSAGE'], rows, [], ['TYPE', 'ID']);
      return { json: events, text };
    },
  });
}

/** Returns the events oldest first, and the id from which a stream continues them. */
async function recentEvents(api: AdminRequest, { after, limit, skipRoutine }: EventOptions) {
  const count = after === undefined ? parseRowLimit(limit ?? String(DEFAULT_LIMIT), MAX_LIMIT, 0) : undefined;
  const wanted = count ?? Number.POSITIVE_INFINITY;
  const events: EventView[] = [];
  let lastId: string | undefined;
  for (;;) {
    const query = { limit: Math.max(1, Math.min(wanted - events.length, MAX_LISTED_EVENTS)), after };
    const page = await api('listEvents', {
      query: { ...query, ...(skipRoutine && { skipRoutine }), before: events.at(-1)?.id },
    });
    if (page.gap) {
      throw new ArchipelagoError('not-found', `the history does not have all events after '${after}'`, {
        hint: 'the id is too old, or of another cluster; `archipelago events --limit 10000` shows what is left',
      });
    }
    if (page.stale && lastId === undefined) warn('the node cannot reach a quorum, so it may be missing events');
    lastId ??= page.lastId;
    events.push(...page.events);
    if (!page.more || events.length >= wanted) return { events: events.slice(0, wanted).reverse(), lastId };
  }
}

async function follow({ options, api, client, clock, asJson }: CommandContext<EventOptions>): Promise<null> {
  // Loaded lazily, so that other commands start without the parser.
  const { followEvents } = await import('../../api/client/follow-events.ts');
  // Also with --after, the command fails if no node responds at its start.
  const recent = await recentEvents(api, options.after === undefined ? options : { limit: '0' });
  const nodes = async () =>
    isRemote(options, currentContext())
      ? [await client()]
      : locate(options, currentContext()).map(({ socketPath }) => new AdminClient(socketPath, clock));
  const stopped = new AbortController();
  const { signal } = stopped;
  const stop = () => stopped.abort();
  process.once('SIGINT', stop).once('SIGTERM', stop).stdout.once('error', stop);
  const print = async (event: Pick<EventView, 'id' | 'time' | 'message'> & { type: string }) => {
    const { id, time, type, message } = event;
    const line = asJson
      ? escapeJsonControls(JSON.stringify(event))
      : `${id}  ${displayTime(time)}  ${type.padEnd(TYPE_COLUMNS)}  ${visible(message)}`;
    // A signal or a closed pipe ends the wait, and then the loop.
    if (!process.stdout.write(`${line}\n`)) await once(process.stdout, 'drain', { signal }).catch(() => undefined);
  };
  for (const event of recent.events) await print(event);
  /** The interruptions since the last event. Each is reported once, although the nodes are tried again and again. */
  const reported = new Set<string>();
  for await (const next of followEvents({ nodes, after: options.after || recent.lastId, clock, signal })) {
    if (next.kind === 'event' && !(options.skipRoutine && next.event.routine)) await print(next.event);
    if (next.kind === 'reset')
      await print({ id: next.id, type: 'reset', time: new Date(clock.wallMs()).toISOString(), message: next.message });
    if (next.kind !== 'interrupted') reported.clear();
    else if (!reported.has(next.message)) {
      reported.add(next.message);
      warn(`${next.message}; waiting to resume`);
    }
  }
  return null;
}

function warn(message: string): void {
  printDiagnostic(`warning: ${message}`, 'warn');
}
