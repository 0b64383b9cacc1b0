/** `archipelago doctor`: the command and its report. The checks are in `src/setup/doctor`. */
import { type Command, Option } from 'commander';
import { type Finding, SEVERITIES } from '../../../api/host/doctor.ts';
import { wrap } from '../../../terminal/wrap.ts';
import { addLeaf, type CliSession, type CliSetup } from '../leaf.ts';

export function addDoctorCommand(program: Command, session: CliSession, { handlers }: CliSetup): void {
  addLeaf<{ config?: string }>(program, session, {
    usage: 'doctor',
    hostOnly: true,
    summary: 'Diagnose this host and its cluster, and suggest fixes',
    details:
      "Shows the findings of `health`, and also checks clocks, open file limits, the Raft log's disk, the " +
      'store, Ceph, backup targets, sockets, certificates, systemd units, kernel modules and tools. ' +
      'It repairs nothing, and also works while ' +
      'the node is down. Exits with status 1 if it finds an error or a warning, or cannot run a check.',
    options: [new Option('--config <file>', 'path to node.toml, for a stopped node outside the default directories')],
    examples: ['doctor', 'doctor --json', 'doctor --config /etc/archipelago/node.toml'],
    async run({ options }) {
      const findings = (await handlers.doctor(options)).toSorted(
        (a, b) => SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity),
      );
      return {
        json: { findings },
        text: report(findings),
        exitStatus: findings.every(({ severity }) => severity === 'note') ? 0 : 1,
      };
    },
  });
}

function report(findings: readonly Finding[]): string {
  const entries = findings.map(({ check, severity, finding, reason, remedy }) =>
    [
      wrap(`${severity.toUpperCase()} [${check}] `, finding),
      wrap('  Reason: ', reason),
      wrap('  Remedy: ', remedy),
    ].join('\n'),
  );
  const count = (wanted: Finding['severity'], one: string, many: string) => {
    const { length } = findings.filter(({ severity }) => severity === wanted);
    return length === 0 ? [] : [`${length} ${length === 1 ? one : many}`];
  };
  const problems = [
    ...count('error', 'error', 'errors'),
    ...count('warning', 'warning', 'warnings'),
    ...count('unchecked', 'check not run', 'checks not run'),
  ];
  return [
    ...entries,
    `${[...(problems.length === 0 ? ['No problems found'] : problems), ...count('note', 'note', 'notes')].join(', ')}.`,
  ].join('\n\n');
}
