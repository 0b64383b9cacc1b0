/** Samples the parts of this node in the background, so that a status request never waits for a faulty one. */
import type { NodeProbes, StoreProbe } from '../../api/probes.ts';
import type { Clock } from '../../base/index.ts';
import type { ClusterLinks } from '../../cluster/cluster-links.ts';
import type { DataChild } from '../../cluster/data-child.ts';
import type { RaftAdmission } from '../../cluster/membership/admission.ts';
import type { DataProbes } from '../../cluster/protocol.ts';
import type { FrontLink } from '../../daemon/front/link.ts';
import { ProcessWatch, SAMPLE_MS, type WatchedProcess } from '../../daemon/process-watch.ts';
import { certificatesInUse } from '../../sockets/certificates.ts';
import type { GatewayWatch } from '../object-gateway/watch.ts';
import { type ClassRecords, ClassRecordWatch } from './class-records.ts';
import { FlapWatch } from './flapping.ts';
import { FrontWatch } from './front.ts';
import { LinkWatch, type PeerRecords } from './links.ts';
import type { LogDiskWatch } from './log-disk.ts';

/** After a pause of the node or its data process, the store gets this many samples to complete a write. */
const STORE_SAMPLES = 3;

export interface ProberOptions {
  readonly version: string;
  readonly clock: Clock;
  readonly child: WatchedProcess & Pick<DataChild, 'request'>;
  readonly front: Pick<FrontLink, 'outlives' | 'pid' | 'version'>;
  readonly gateway: Pick<GatewayWatch, 'sample' | 'probe' | 'certificates'>;
  readonly admission: Pick<RaftAdmission, 'isStoreUnresponsive' | 'storeError'>;
  readonly links: Pick<ClusterLinks, 'disconnected' | 'losses'>;
  readonly registry: PeerRecords & { readonly classes: ClassRecords };
  readonly logDisk: LogDiskWatch;
}

export class Prober {
  private readonly options: ProberOptions;
  private readonly data: ProcessWatch<DataProbes>;
  private readonly front: FrontWatch;
  private readonly controlLinks: LinkWatch;
  private readonly dataLinks: LinkWatch;
  private readonly controlFlaps: FlapWatch;
  private readonly dataFlaps: FlapWatch;
  private readonly classes = new ClassRecordWatch();
  /** The consecutive responses of the data process during which the store was unresponsive. */
  private storeMisses = 0;

  constructor(options: ProberOptions) {
    this.options = options;
    this.front = new FrontWatch(options.front, options.version, options.clock);
    this.controlLinks = new LinkWatch(options.registry);
    this.dataLinks = new LinkWatch(options.registry);
    this.controlFlaps = new FlapWatch(options.registry);
    this.dataFlaps = new FlapWatch(options.registry);
    // Its start has no limit, because it waits for a quorum.
    this.data = new ProcessWatch(options.child, async () => {
      const probes = await options.child.request('probe', {});
      this.storeMisses = options.admission.isStoreUnresponsive ? this.storeMisses + 1 : 0;
      this.dataLinks.sample(probes.disconnected);
      this.dataFlaps.sample(probes.losses);
      this.classes.sample(options.registry.classes, probes.classes);
      return probes;
    });
  }

  /** Samples until the process exits. */
  start(): void {
    const { gateway, logDisk, links, clock } = this.options;
    for (const watch of [this.data, this.front, gateway, logDisk]) watch.sample();
    this.controlLinks.sample(links.disconnected());
    this.controlFlaps.sample(links.losses());
    // A new data process gets a new grace period.
    if (this.data.latest === null) this.dataLinks.sample([]);
    clock.setTimer(SAMPLE_MS, () => this.start());
  }

  /** The store's space is left unknown, because measuring it takes a request to the store. */
  probes(): NodeProbes {
    const { gateway, logDisk, clock } = this.options;
    const { probe: dataProcess, latest } = this.data;
    const isServing = dataProcess.state === 'serving';
    return {
      dataProcess,
      front: this.front.probe,
      gateway: gateway.probe,
      objectIndex: isServing && latest !== null ? latest.objectIndex : { state: 'unknown' },
      store: { ...this.storeProbe(), usedBytes: null, availableBytes: null },
      ...(isServing && this.classes.faults.length > 0 && { classes: this.classes.faults }),
      logDisk: { ...logDisk.probe, holdsStore: latest?.isLogOnStoreDisk ?? false },
      ...(isServing && latest?.diskCache && { diskCache: latest.diskCache }),
      ...(isServing && latest?.storeKey && { storeKey: latest.storeKey }),
      linksDown: { control: this.controlLinks.unreachablePeers, data: this.dataLinks.unreachablePeers },
      linksFlapping: { control: this.controlFlaps.flappingPeers, data: this.dataFlaps.flappingPeers },
      ioErrors: latest?.ioErrors ?? [],
      attachErrors: latest?.attachErrors ?? [],
      ...(latest?.waitingDevices && { waitingDevices: latest.waitingDevices }),
      ...(latest?.refusedWriters && { refusedWriters: latest.refusedWriters }),
      ...(latest?.writeLogErrors && { writeLogErrors: latest.writeLogErrors }),
      certificates: [...certificatesInUse(clock.wallMs()), ...(latest?.certificates ?? []), ...gateway.certificates],
    };
  }

  private storeProbe(): Pick<StoreProbe, 'state' | 'error' | 'hint'> {
    const state = this.storeState();
    const { accessFault, storeProblem } = this.data.latest ?? {};
    // Its cause is more exact than the error of a status record.
    const isCause = accessFault !== undefined && storeProblem === undefined && state.state !== 'unknown';
    return isCause ? { state: 'failing', ...accessFault } : state;
  }

  /** The state for the node status record alone. After other faults, a gateway may still serve some requests. */
  storeState(): Pick<StoreProbe, 'state' | 'error'> {
    // Only the data process accesses the store.
    if (this.data.probe.state !== 'serving') return { state: 'unknown' };
    const problem = this.data.latest?.storeProblem;
    if (problem !== undefined) return { state: 'failing', error: problem };
    const { isStoreUnresponsive, storeError } = this.options.admission;
    if (!isStoreUnresponsive || this.storeMisses < STORE_SAMPLES) return { state: 'ok' };
    return storeError === null ? { state: 'unresponsive' } : { state: 'failing', error: storeError };
  }
}
