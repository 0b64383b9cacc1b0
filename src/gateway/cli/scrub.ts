/** `archipelago scrub …` and `archipelago volume hash`: verification of stored data. */
import { type Command, Option } from 'commander';
import type { ScrubView } from '../../api/admin.ts';
import { ArchipelagoError, pause, plural, retryUntil } from '../../base/index.ts';
import { sheet, table } from '../../terminal/output.ts';
import { formatSize } from '../../terminal/sizes.ts';
import { displayTime } from '../../terminal/times.ts';
import { addGroup, addLeaf, type CliSession, type CommandContext } from './leaf.ts';
import { checkedName } from './options/volume-names.ts';
import { progressOf, withProgress } from './progress.ts';

const POLL_MS = 200;
/** The scrub outlasts an election and the restart of a node, and so does the wait for it. */
const STATUS_RETRY = { timeoutMs: 30_000, intervalMs: 500 };

type Completed = NonNullable<ScrubView['last']>;
type Findings = Omit<Completed, 'finishedAt'>;

export function addScrubCommands(program: Command, session: CliSession): void {
  const scrub = addGroup(program, 'scrub', 'Verify the data of objects and hashed snapshots');
  addLeaf<{ wait: boolean }>(scrub, session, {
    usage: 'run',
    summary: 'Read all objects and hashed snapshots, and name those that are damaged',
    details:
      'The leader reads at the rate of scrub.bytesPerSecond while clients are served. The command waits for the ' +
      'result, and exits with status 1 on damage. The scrub continues if the command is interrupted, and another ' +
      '`scrub run` then waits for it. Volumes have no checksums of their own, and are not verified.',
    options: [new Option('--no-wait', 'only start the scrub; `scrub status` shows its result')],
    examples: ['scrub run', 'scrub run --json', 'scrub run --no-wait'],
    async run(call) {
      const started = await call.api('startScrub');
      const { run, joined } = started;
      if (!call.options.wait) return { json: started, text: `Scrub ${run} ${joined ? 'is running' : 'has started'}.` };
      if (joined && !call.asJson) process.stderr.write(`Waiting for scrub ${run}, which was started earlier.\n`);
      const last = await waitForRun(call, run);
      return { json: last, text: report(last), exitStatus: last.ok ? 0 : 1 };
    },
  });
  addLeaf(scrub, session, {
    usage: 'status',
    summary: 'Show the running scrub, the last result, and the time of the next scrub',
    examples: ['scrub status', 'scrub status --json'],
    async run({ api }) {
      const view = await api('scrubStatus');
      return { json: view, text: statusReport(view) };
    },
  });
  addLeaf(scrub, session, {
    usage: 'cancel',
    summary: 'Cancel the running scrub',
    details: 'The next scrub starts from the beginning.',
    examples: ['scrub cancel'],
    async run({ api }) {
      const view = await api('cancelScrub');
      return { json: view, text: view.run === null ? 'No scrub is running.' : `Canceled scrub ${view.run}.` };
    },
  });
  addLeaf(scrub, session, {
    usage: 'accept <block>',
    summary: 'Declare a block right that you have restored from a backup of the store',
    details:
      'Name the block by its file or RADOS object. Nodes evict it from their caches, and the next scrub corrects the ' +
      'hashes that snapshots got during the damage. The checksums of uploaded objects still apply.',
    examples: ['scrub accept /srv/store/blocks/000000000000002a/00000003'],
    async run({ api, args }) {
      const view = await api('acceptBlock', { body: parseBlock(args[0]!) });
      return { json: view, text: `Accepted the block${view.sha256 === null ? '' : `, with the hash ${view.sha256}`}.` };
    },
  });
}

export function addHashCommand(volume: Command, session: CliSession): void {
  addLeaf(volume, session, {
    usage: 'hash <snapshot>',
    summary: 'Print the Merkle hash of a snapshot',
    details:
      'It equals the X-Object-Hash of an object with the same content. The first call reads the snapshot and stores ' +
      'the hash of each block, against which `scrub run` verifies it from then on. Later calls use the stored hashes.',
    examples: ['volume hash monday', 'volume hash monday --json'],
    async run(call) {
      const name = checkedName(call.args[0]!);
      const poll = () => call.api('hashProgress', { name });
      const view = await withProgress('Hashing', call, call.api('hashSnapshot', { name }), poll);
      if (!view.stored && !call.asJson)
        process.stderr.write(
          'warning: the block hashes were not stored, so a scrub cannot verify this snapshot. ' +
            'That needs free space and, after a recovery, `gc adopt`.\n',
        );
      return { json: view, text: view.hash };
    },
  });
}

function parseBlock(name: string): { generation: number; index: number } {
  const [, generation, index] = /(?:^|blocks\/|^block\.)([0-9a-f]{16})[./]([0-9a-f]{8})$/.exec(name) ?? [];
  if (generation === undefined || index === undefined)
    throw new ArchipelagoError('invalid-argument', `'${name}' is not the name of a block`, {
      hint: 'such a name ends with 16 and 8 hexadecimal digits, as in 000000000000002a/00000003',
    });
  return { generation: Number.parseInt(generation, 16), index: Number.parseInt(index, 16) };
}

async function waitForRun({ api, clock, asJson }: CommandContext<object>, run: number): Promise<Completed> {
  const progress = progressOf('Scrubbing', clock, asJson ? 'none' : 'bar');
  const retryOn = ({ code }: ArchipelagoError) => code === 'unavailable' || code === 'timeout';
  try {
    for (; ; await pause(clock, POLL_MS)) {
      const { running, last } = await retryUntil({ clock, ...STATUS_RETRY, retryOn }, () => api('scrubStatus'));
      if (last !== null && last.run >= run) return last;
      if (running?.run !== run) throw new ArchipelagoError('conflict', `scrub ${run} was canceled`);
      if (running.error !== null) {
        const hint = 'it continues by itself within five minutes, or at once with `archipelago scrub run`';
        const cause = `${running.error.message}${running.error.hint === null ? '' : ` (${running.error.hint})`}`;
        throw new ArchipelagoError('unavailable', `scrub ${run} is incomplete: ${cause}`, { hint });
      }
      progress.update(running.bytes, null);
    }
  } finally {
    progress.stop();
  }
}

function summary({ objects, snapshots, bytes, damagedCount }: Findings): string {
  const verified = `${plural(objects, 'object')} and ${plural(snapshots, 'snapshot')} (${formatSize(bytes)})`;
  return `${verified} verified, ${damagedCount === 0 ? 'no damage' : `${damagedCount} damaged`}`;
}

function damageTable({ damaged, damagedCount }: Findings): string[] {
  if (damagedCount === 0) return [];
  const rows = damaged.map(({ kind, name, version, problem }) => [
    version === undefined ? kind : `version ${version}`,
    name,
    problem,
  ]);
  const more = damagedCount - damaged.length;
  return [
    table(['KIND', 'NAME', 'PROBLEM'], rows) + (more > 0 ? `\nand ${more} more, which the leader has logged` : ''),
  ];
}

function report(findings: Findings): string {
  const { ok, unhashedSnapshots } = findings;
  const unhashed =
    `Not verified: ${plural(unhashedSnapshots, 'snapshot')} without hashes. ` +
    '`archipelago volume hash` stores them.';
  const lines = [
    `${summary(findings)}.`,
    ...(unhashedSnapshots === 0 ? [] : [unhashed]),
    ...(ok ? [] : ['Upload the original files again, which also heals their clones. Restore the rest from backups.']),
  ];
  return [...damageTable(findings), lines.join('\n')].join('\n\n');
}

function statusReport({ running, last, canceledAt, nextAt, damagedBlocks }: ScrubView): string {
  const idle = canceledAt === null ? 'nothing' : `nothing; a scrub was canceled at ${displayTime(canceledAt)}`;
  const rows: [string, string][] = [
    [
      'running',
      running === null ? idle : `scrub ${running.run} since ${displayTime(running.startedAt)}: ${summary(running)}`,
    ],
    ...(running?.error ? [['stalled', running.error.message] as [string, string]] : []),
    ['last', last === null ? 'none yet' : `scrub ${last.run}, ${displayTime(last.finishedAt)}: ${summary(last)}`],
    ...(last?.unhashedSnapshots
      ? [['not hashed', plural(last.unhashedSnapshots, 'snapshot')] as [string, string]]
      : []),
    ...(damagedBlocks.length > 0 || last?.ok === false
      ? [['damaged now', plural(damagedBlocks.length, 'block')] as [string, string]]
      : []),
    ['next', nextAt ?? 'not scheduled'],
  ];
  const newest = running?.ok === false ? running : last;
  return [sheet(rows), ...(newest === null ? [] : damageTable(newest))].join('\n\n');
}
