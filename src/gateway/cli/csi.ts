/** `archipelago csi`: volumes for Kubernetes. */
import { type Command, Option } from 'commander';
import type { DriverOptions } from '../../integrations/csi/server.ts';
import { visible } from '../../terminal/text.ts';
import { addLeaf, type CliSession } from './leaf.ts';

export function addCsiCommand(program: Command, session: CliSession, version: string): void {
  addLeaf<Pick<DriverOptions, 'endpoint' | 'mode'>>(program, session, {
    usage: 'csi',
    summary: 'Serve volumes to Kubernetes',
    details:
      'Runs in the foreground, beside a node of the cluster, as the manifests in `kubernetes/` start it: docs/guides/kubernetes.md. With --mode controller it exits when its node has been down for 20 seconds, so that another controller takes over.',
    options: [
      new Option('--endpoint <address>', 'the socket to serve on').env('CSI_ENDPOINT').default('unix:///csi/csi.sock'),
      new Option('--mode <mode>', 'what to serve: requests about all nodes, about this host, or both')
        .choices(['controller', 'node', 'both'])
        .default('both'),
    ],
    examples: ['csi --endpoint unix:///var/lib/kubelet/plugins/csi.archipelago/csi.sock --mode node'],
    async run({ options: { endpoint, mode }, client, clock }) {
      // Other commands have no use for gRPC.
      const { startDriver } = await import('../../integrations/csi/server.ts');
      const note = (line: string) =>
        void process.stderr.write(`${new Date(clock.wallMs()).toISOString()} ${visible(line)}\n`);
      const ended = Promise.withResolvers<unknown>();
      const stop = await startDriver({ endpoint, mode, version, clock, client, note, onNodeLost: ended.reject });
      note(`serving ${mode === 'both' ? 'controller and node' : mode} at ${endpoint}`);
      process.once('SIGTERM', ended.resolve).once('SIGINT', ended.resolve);
      await ended.promise;
      await stop();
      return null;
    },
  });
}
