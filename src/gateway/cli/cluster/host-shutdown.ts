/** `archipelago node prepare-shutdown`: the stop command of archipelago-host.service. */
import type { Command } from 'commander';
import type { MappedDevice } from '../../../integrations/host-device/host-devices.ts';
import { printDiagnostic } from '../../../terminal/output.ts';
import { visible } from '../../../terminal/text.ts';
import { addLeaf, type CliSession } from '../leaf.ts';

export function addPrepareShutdown(node: Command, session: CliSession): void {
  addLeaf(node, session, {
    usage: 'prepare-shutdown',
    hostOnly: true,
    summary: 'Flush and unmap all volumes during a host shutdown',
    details:
      'archipelago-host.service runs this before the node stops. It waits for other units to stop, and ' +
      'terminates processes that still use a volume. It fails the I/O of a device that has waited for 90 seconds. ' +
      'It does nothing unless systemd is shutting the host down. See docs/reference/hosts.md.',
    examples: ['node prepare-shutdown'],
    local: true,
    async run({ api, clock }) {
      const [{ isShuttingDown, waitForStopJobs }, { releaseDevices }, { openHostDevices }, { run }] = await Promise.all(
        [
          import('../../../integrations/host-shutdown/stop-jobs.ts'),
          import('../../../integrations/host-shutdown/release.ts'),
          import('../../../integrations/host-device/host-devices.ts'),
          import('../../../integrations/host-device/programs.ts'),
        ],
      );
      if (!(await isShuttingDown()))
        return { json: { shuttingDown: false, failed: [] }, text: 'The host is not shutting down: nothing to do.' };
      const awaitUsers = () => waitForStopJobs(clock, (line) => printDiagnostic(visible(line), 'info'));
      const report = (line: string) => printDiagnostic(visible(line), 'warn');
      const host = openHostDevices({ api, clock });
      const devices = await host.list();
      const unmap = ({ id }: MappedDevice) => run(process.execPath, process.argv[1]!, 'volume', 'unmap', `id:${id}`);
      const failed = await releaseDevices({ list: () => host.list(), unmap, awaitUsers, clock, report });
      const mapped = failed.filter(({ isMapped }) => isMapped).length;
      const lost = failed.filter(({ isMapped }) => !isMapped).map(({ name }) => `'${visible(name)}'`);
      return {
        json: { shuttingDown: true, failed: failed.map(({ name }) => name) },
        text:
          `Unmapped ${devices.length - mapped} of ${devices.length} volumes.` +
          (lost.length === 0 ? '' : ` Writes to ${lost.join(', ')} were lost.`),
        exitStatus: failed.length === 0 ? 0 : 1,
      };
    },
  });
}
