/** Samples the parts of this node in the background, so that a status request never waits for a faulty one. */
import type { NodeProbes, StoreProbe } from '../../api/probes.ts';
import type { Clock } from '../../base/index.ts';
import type { DataChild } from '../../cluster/data-child.ts';
import type { RaftAdmission } from '../../cluster/membership/admission.ts';
import type { DataProbes } from '../../cluster/protocol.ts';
import type { FrontLink } from '../../daemon/front/link.ts';
import { ProcessWatch, SAMPLE_MS, type WatchedProcess } from '../../daemon/process-watch.ts';
import { certificatesInUse } from '../../sockets/certificates.ts';
import type { GatewayWatch } from '../object-gateway/watch.ts';
import { FrontWatch } from './front.ts';

/** After a pause of the node or its data process, the store gets this many samples to complete a write. */
const STORE_SAMPLES = 3;

export interface ProberOptions {
  readonly version: string;
  readonly clock: Clock;
  readonly child: WatchedProcess & Pick<DataChild, 'request'>;
  readonly front: Pick<FrontLink, 'outlives' | 'pid' | 'version'>;
  readonly gateway: Pick<GatewayWatch, 'sample' | 'probe' | 'certificates'>;
  readonly admission: Pick<RaftAdmission, 'isStoreUnresponsive' | 'storeError'>;
}

export class Prober {
  private readonly options: ProberOptions;
  private readonly data: ProcessWatch<DataProbes>;
  private readonly front: FrontWatch;
  /** The consecutive responses of the data process during which the store was unresponsive. */
  private storeMisses = 0;

  constructor(options: ProberOptions) {
    this.options = options;
    this.front = new FrontWatch(options.front, options.version, options.clock);
    // Its start has no limit, because it waits for a quorum.
    this.data = new ProcessWatch(options.child, async () => {
      const probes = await options.child.request('probe', {});
      this.storeMisses = options.admission.isStoreUnresponsive ? this.storeMisses + 1 : 0;
      return probes;
    });
  }

  /** Samples until the process exits. */
  start(): void {
    for (const watch of [this.data, this.front, this.options.gateway]) watch.sample();
    this.options.clock.setTimer(SAMPLE_MS, () => this.start());
  }

  /** The store's space is left unknown, because measuring it takes a request to the store. */
  probes(): NodeProbes {
    const { gateway, clock } = this.options;
    const { probe: dataProcess, latest } = this.data;
    const isServing = dataProcess.state === 'serving';
    return {
      dataProcess,
      front: this.front.probe,
      gateway: gateway.probe,
      objectIndex: isServing && latest !== null ? latest.objectIndex : { state: 'unknown' },
      // Only the data process accesses the store.
      store: { ...(isServing ? this.storeState() : { state: 'unknown' }), usedBytes: null, availableBytes: null },
      certificates: [...certificatesInUse(clock.wallMs()), ...(latest?.certificates ?? []), ...gateway.certificates],
    };
  }

  private storeState(): Pick<StoreProbe, 'state' | 'error'> {
    const { isStoreUnresponsive, storeError } = this.options.admission;
    if (!isStoreUnresponsive || this.storeMisses < STORE_SAMPLES) return { state: 'ok' };
    return storeError === null ? { state: 'unresponsive' } : { state: 'failing', error: storeError };
  }
}
