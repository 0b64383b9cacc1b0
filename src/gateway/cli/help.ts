/** The lists of commands in the help, grouped by task. */
import { type Command, Help, type HelpConfiguration } from 'commander';

/** The groups of each command that has many subcommands, in the order of the help. */
const GROUPS: Readonly<Record<string, Readonly<Record<string, readonly string[]>>>> = {
  archipelago: {
    'Get started:': ['up', 'down', 'dashboard', 'completion', 'version'],
    'Store and protect volumes:': ['volume', 'backup', 'schedule', 'standby', 'trash'],
    'Store and share objects:': ['account', 'objects', 'sync', 'share', 'key', 'member', 'login', 'logout'],
    'Monitor:': ['status', 'health', 'doctor', 'top', 'events', 'job'],
    'Maintain the cluster:': ['cluster', 'node', 'class', 'gc', 'scrub', 'cache', 'store-key'],
    'Control access:': ['token', 'whoami', 'access'],
    'Connect platforms:': ['ganeti', 'csi', 'kubernetes', 'openstack'],
  },
  volume: {
    'Create and remove:': ['create', 'clone', 'import', 'export', 'publish', 'rm'],
    'Inspect:': ['ls', 'info', 'du'],
    'Change:': ['resize', 'rename', 'label', 'limit', 'protect', 'unprotect'],
    'Snapshot and roll back:': ['snapshot', 'snapshot-group', 'revert', 'diff'],
    'Attach clients:': ['uri', 'map', 'unmap', 'mapped', 'writers', 'disconnect'],
    'Move and lock:': ['migrate', 'move', 'open', 'close', 'lock', 'unlock'],
    'Verify and recover:': ['check', 'hash', 'accept'],
  },
};

export const HELP_CONFIGURATION: HelpConfiguration = {
  showGlobalOptions: false,
  // With their arguments, the terms would leave no space for the summaries.
  subcommandTerm: (command) => command.name(),
  visibleCommands(parent) {
    const order = Object.values(GROUPS[parent.name()] ?? {}).flat();
    return new Help().visibleCommands(parent).sort((a, b) => order.indexOf(a.name()) - order.indexOf(b.name()));
  },
  // Commander would order the groups by the declarations of their commands.
  groupItems: (_, visible, groupOf) => Map.groupBy(visible, groupOf),
  // Scripts find all subcommands between the line `Commands:` and the next empty line.
  formatItemList(heading, items, helper) {
    const headings = Object.keys(Object.values(GROUPS).find((groups) => heading in groups) ?? {});
    if (headings.length === 0 || process.stdout.isTTY) return new Help().formatItemList(heading, items, helper);
    const start = heading === headings[0] ? ['Commands:'] : [];
    return [...start, heading, ...items, ...(heading === headings.at(-1) ? [''] : [])];
  },
};

export function assignHelpGroups(parent: Command): void {
  for (const [heading, names] of Object.entries(GROUPS[parent.name()] ?? {}))
    for (const command of parent.commands) if (names.includes(command.name())) command.helpGroup(heading);
}
