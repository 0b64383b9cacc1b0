/** `archipelago ganeti …` */
import { resolve } from 'node:path';
import { type Command, Option } from 'commander';
import { addGroup, addLeaf, type CliSession } from '../leaf.ts';

/** The only directory in Ganeti's provider search path that no package owns. */
const DEFAULT_DIRECTORY = '/usr/local/lib/ganeti/extstorage';

export function addGanetiCommands(program: Command, session: CliSession): void {
  const ganeti = addGroup(program, 'ganeti', 'Set up volumes as Ganeti instance disks');
  addLeaf<{ dir: string; refresh?: true }>(ganeti, session, {
    usage: 'install',
    hostOnly: true,
    summary: 'Install the `archipelago` ExtStorage provider on this host',
    details:
      'Run it on every Ganeti node. The provider connects to the Archipelago node on the same host; ' +
      "install it again if that node's admin socket moves.",
    options: [
      new Option('--dir <dir>', "a directory in Ganeti's ExtStorage search path").default(DEFAULT_DIRECTORY),
      new Option(
        '--refresh',
        "only update the providers that this installation has put into Ganeti's search path",
      ).conflicts('dir'),
    ],
    examples: ['ganeti install', 'ganeti install --dir /srv/ganeti/extstorage --socket /run/archipelago/n1/admin.sock'],
    async run({ options, client }) {
      const { installOnHost, refreshProviders } = await import('../../../integrations/ganeti/install.ts');
      if (options.refresh) {
        const directories = refreshProviders();
        const lines = directories.map((directory) => `Updated the Ganeti provider in ${directory}.`);
        return { json: { directories }, text: lines.join('\n') || 'This installation has no Ganeti provider.' };
      }
      const { socketPath } = await client();
      const directory = installOnHost(resolve(options.dir), socketPath);
      const next = `gnt-instance add -t ext --disk 0:size=10g,provider=archipelago …`;
      return {
        json: { directory, socket: socketPath },
        text: `Installed in ${directory}, for the node at ${socketPath}. To create an instance with a disk:\n  ${next}`,
      };
    },
  });
}
