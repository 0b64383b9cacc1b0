/** `archipelago csi`: the Kubernetes CSI driver. */
import { type Command, Option } from 'commander';
import type { DriverOptions } from '../../../integrations/csi/server.ts';
import { visible } from '../../../terminal/text.ts';
import { addLeaf, type CliSession, type CliSetup } from '../leaf.ts';

export function addCsiCommand(program: Command, session: CliSession, { version }: CliSetup): void {
  addLeaf<Pick<DriverOptions, 'endpoint' | 'mode' | 'host'>>(program, session, {
    usage: 'csi',
    hostOnly: true,
    actsOnNode: true,
    summary: 'Run the Kubernetes CSI driver',
    details:
      'Runs in the foreground on a host that has a node; the Helm chart or the manifests start it. With --mode ' +
      'controller it exits when its node has been down for 20 seconds, so that another controller takes over. ' +
      'See docs/guides/kubernetes.md.',
    options: [
      new Option('--endpoint <address>', 'Unix socket to listen on')
        .env('CSI_ENDPOINT')
        .default('unix:///csi/csi.sock'),
      new Option('--mode <mode>', 'CSI services to provide').choices(['controller', 'node', 'both']).default('both'),
      new Option('--host <name>', "name of this host's Node object; makes node ids host names, as the Helm chart does"),
    ],
    examples: ['csi --endpoint unix:///var/lib/kubelet/plugins/csi.archipelago/csi.sock --mode node'],
    async run({ options: { endpoint, mode, host }, client, clock }) {
      // Imported lazily: no other command needs gRPC.
      const { startDriver } = await import('../../../integrations/csi/server.ts');
      const note = (line: string) =>
        void process.stderr.write(`${new Date(clock.wallMs()).toISOString()} ${visible(line)}\n`);
      const ended = Promise.withResolvers<unknown>();
      const stop = await startDriver({ endpoint, mode, host, version, clock, client, note, onNodeLost: ended.reject });
      note(`serving ${mode === 'both' ? 'controller and node' : mode} at ${endpoint}`);
      process.once('SIGTERM', ended.resolve).once('SIGINT', ended.resolve);
      await ended.promise;
      await stop();
      return null;
    },
  });
}
