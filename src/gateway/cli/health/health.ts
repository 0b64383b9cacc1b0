/** `archipelago health`, and the mutes of its findings. */
import { type Command, Option } from 'commander';
import { END_DEVICE_WAIT, type HealthFinding, type HealthView } from '../../../api/health/health.ts';
import { ArchipelagoError, type Clock } from '../../../base/index.ts';
import type { Result } from '../../../terminal/output.ts';
import { formatTime } from '../../../terminal/times.ts';
import { addGroup, addLeaf, type CliSession } from '../leaf.ts';
import { parseDuration } from '../options/durations.ts';
import { findingText, healthReport } from './report.ts';
import { fetchAssessedCluster } from './status.ts';

export function addHealthCommands(program: Command, session: CliSession): void {
  const health = addGroup(program, 'health', "Show the cluster's problems and their remedies, or mute one");
  addLeaf(health, session, {
    usage: 'show',
    isDefault: true,
    summary: 'Show the health findings (the default)',
    details:
      'Exits with status 1 if there is an unmuted warning or critical finding, or if no node responds. ' +
      'Also works without a quorum.',
    examples: ['health', 'health --json'],
    async run(call) {
      try {
        const view = await fetchAssessedCluster(call);
        return { json: view.health, text: healthReport(view), exitStatus: view.health.status === 'ok' ? 0 : 1 };
      } catch (error) {
        if (!(error instanceof ArchipelagoError && ['unavailable', 'timeout'].includes(error.code))) throw error;
        return reportUnreachable(error, call.clock);
      }
    },
  });
  addLeaf<{ for: string }>(health, session, {
    usage: 'mute <code>',
    summary: 'Mute a current finding for a time',
    details:
      'It stays in the list, but affects neither the status nor the health alerts, unless it becomes more severe or ' +
      'affects something new.',
    options: [new Option('--for <duration>', 'how long, such as 2h or 1w; at most 30d').makeOptionMandatory()],
    examples: ['health mute node-down --for 2h'],
    async run({ api, args, options }) {
      const durationMs = parseDuration(options.for, '--for');
      const mute = await api('muteFinding', { code: args[0]!, body: { durationMs } });
      return { json: mute, text: `Muted ${mute.code} until ${formatTime(mute.mutedUntil)}.` };
    },
  });
  addLeaf(health, session, {
    usage: 'unmute <code>',
    summary: 'End the mute of a finding',
    examples: ['health unmute node-down'],
    async run({ api, args }) {
      const result = await api('unmuteFinding', { code: args[0]! });
      return { json: result, text: result.wasMuted ? `Unmuted ${result.code}.` : `${result.code} was not muted.` };
    },
  });
}

/** A monitor that parses the result must see a dead cluster as critical, and not as missing output. */
async function reportUnreachable({ message, hint }: ArchipelagoError, clock: Clock): Promise<Result> {
  const { deviceStatuses } = await import('../../../integrations/host-device/device-state.ts');
  // An unreadable record must not hide the outage.
  const devices = await deviceStatuses(clock).catch(() => []);
  const waiting = devices.filter(({ state }) => state === 'waiting').map(({ record }) => record.name);
  const [consequence, remedy] =
    waiting.length === 0
      ? ['', '']
      : [` The I/O of this host's mapped devices is waiting: ${waiting.join(', ')}.`, ` ${END_DEVICE_WAIT}`];
  const finding: HealthFinding = {
    code: 'cluster-unreachable',
    severity: 'critical',
    message: `The cluster is down or unreachable: ${message}.${consequence}`,
    hint:
      "Query another node, or run `archipelago doctor` on the node's host" +
      `${hint === null ? '' : `; ${hint}`}.${remedy}`,
    affected: [],
    count: 1,
  };
  const json: HealthView = {
    status: 'critical',
    checkedAt: new Date(clock.wallMs()).toISOString(),
    findings: [finding],
  };
  return { json, text: findingText(finding), exitStatus: 1 };
}
