/** The pod of a host's device helpers. It also unmounts the host's volumes and stops its node at a shutdown. */
import type { AdminRequest } from '../../../api/client/client.ts';
import { type Clock, type Log, pause, withTimeout } from '../../../base/index.ts';
import { type HostDevices, openHostDevices } from '../../host-device/host-devices.ts';
import { makePrivateDirectory } from '../../host-device/private-directory.ts';
import type { HostDeviceDriver } from '../../host-device/record.ts';
import { releaseDevices } from '../../host-shutdown/release.ts';
import { HelperService } from './helper-service.ts';
import { delayShutdown, hasSystemd, isHostShuttingDown } from './host-systemd.ts';
import { loadDriver } from './kernel-driver.ts';
import { NodeStop } from './node-stop.ts';
import { HOST_UDEV_RULES, installUdevRule, removeUdevRule } from './udev-rule.ts';

const POLL_MS = 2_000;
const SCOPE_RETRY_MS = 10_000;
/** Without a quorum, the node gives up its handover before that. */
const NODE_STOP_TIMEOUT_MS = 90_000;

export interface DevicePodOptions {
  readonly driver: HostDeviceDriver;
  readonly helperSocket: string;
  readonly stopSocket: string;
  /** The group of the node's process. */
  readonly nodeGroup: string;
  readonly api: AdminRequest;
  readonly clock: Clock;
  readonly log: Log;
}

export class DevicePod {
  private readonly options: DevicePodOptions;
  private readonly devices: HostDevices;
  private readonly helpers: HelperService;
  private readonly node = new NodeStop(() => this.releaseIfShuttingDown().then(() => undefined));
  private release: Promise<void> | null = null;

  constructor(options: DevicePodOptions) {
    const { api, clock, driver, log } = options;
    this.options = options;
    this.devices = openHostDevices({ api, clock });
    this.helpers = new HelperService({ directory: this.devices.directory, driver, log });
  }

  async start(): Promise<void> {
    const { driver, helperSocket, stopSocket, nodeGroup, log } = this.options;
    await makePrivateDirectory(this.devices.directory);
    await loadDriver(driver);
    // This fails until the previous pod has exited, which may still remove the rule.
    await this.node.listen(stopSocket, nodeGroup);
    // The devices of this host need their helpers even without the rule.
    await installUdevRule(HOST_UDEV_RULES).catch((error: unknown) =>
      log.error({ error: String(error) }, "the host's udev may activate the LVM groups in block volumes"),
    );
    await this.helpers.listen(helperSocket);
    void this.adoptOrphans();
    if (hasSystemd()) void this.awaitShutdown();
    else log.warn({}, 'the host has no systemd: drain it before a shutdown');
  }

  /** Resolves when the helpers may be killed. A `fuse` device fails with its helper, so those are awaited. */
  async stop(): Promise<void> {
    const { clock, log } = this.options;
    if (await this.releaseIfShuttingDown()) return;
    const dependents = async () => (await this.devices.list()).filter(({ driver, kept }) => driver === 'fuse' && kept);
    const volumes = (await dependents()).map(({ name }) => name);
    if (volumes.length > 0) log.warn({ volumes }, 'waiting for the unmount of volumes that would fail: drain the host');
    const whenUnused = async () => {
      while ((await dependents()).length > 0) await pause(clock, POLL_MS);
    };
    await whenUnused();
    await this.helpers.close();
    // A request in flight may have created another device.
    await whenUnused();
    // `nbd` devices outlive this pod, and still need the rule.
    if ((await this.devices.list()).length === 0) removeUdevRule(HOST_UDEV_RULES);
  }

  private async adoptOrphans(): Promise<never> {
    const { clock, log } = this.options;
    for (; ; await pause(clock, POLL_MS))
      await this.helpers
        .adoptOrphans()
        .catch((error: unknown) => log.warn({ error: String(error) }, 'cannot check the device helpers'));
  }

  private async awaitShutdown(): Promise<void> {
    const { clock, log } = this.options;
    const shutDown = async () => {
      if (!(await this.releaseIfShuttingDown())) return;
      await withTimeout(this.node.stopNode(), NODE_STOP_TIMEOUT_MS, clock);
      log.info({}, 'the node has stopped');
    };
    while (this.release === null) {
      await delayShutdown(shutDown).catch(async (error: unknown) => {
        log.warn({ error: String(error) }, "cannot delay the host's shutdown");
        await pause(clock, SCOPE_RETRY_MS);
      });
    }
  }

  /** Resolves to false at once unless the host is shutting down. */
  private async releaseIfShuttingDown(): Promise<boolean> {
    const { log } = this.options;
    try {
      if (this.release === null && !(await isHostShuttingDown())) return false;
      this.release ??= this.releaseAll();
      await this.release;
    } catch (error) {
      log.error({ error: String(error) }, "cannot prepare the host's shutdown");
    }
    return this.release !== null;
  }

  private async releaseAll(): Promise<void> {
    const { clock, log } = this.options;
    await this.helpers.close();
    const count = (await this.devices.list()).length;
    const failed = await releaseDevices({
      list: () => this.devices.list(),
      unmap: ({ id }) => this.devices.detach(id),
      clock,
      report: (line) => log.warn({}, line),
    });
    log.info({ unmapped: count - failed.length, failed: failed.length }, 'released the volumes for the shutdown');
  }
}
