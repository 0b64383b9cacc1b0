/** The contract between the CLI and the long-running processes in the pods of the Helm chart. */
import type { AdminRequest } from '../client/client.ts';

/** The options of the pods that talk to Kubernetes, and to each other. */
interface AdmissionOptions {
  /** This host's IP address. */
  address: string;
  /** The directory with the pod's credentials for the Kubernetes API. */
  credentials: string;
  /** The directory with the pod's credentials for the admission. */
  admission: string;
  admissionPort: number;
}

export interface NodePodOptions extends AdmissionOptions {
  /** The name of this host's Node object. */
  host: string;
  /** The hosts of the voters. The first creates the cluster. */
  voters: readonly string[];
  /** The port of the control process. The data process uses the next. */
  port: number;
  /** The state directory. */
  data: string;
  /** Keys of node.toml, as JSON. */
  settings: string;
  stopSocket: string;
  mode: 'run' | 'pause' | 'check';
}

export interface MembersPodOptions extends AdmissionOptions {
  /** The service account of the nodes' pods, as `NAMESPACE:NAME`. */
  account: string;
}

export interface DevicesPodOptions {
  driver: 'nbd' | 'fuse';
  helperSocket: string;
  stopSocket: string;
  nodeGroup: string;
}

/** Each runs until it is stopped. */
export interface KubernetesPods {
  nodePod(options: NodePodOptions): Promise<void>;
  membersPod(options: MembersPodOptions, api: AdminRequest): Promise<void>;
  devicesPod(options: DevicesPodOptions, api: AdminRequest): Promise<void>;
}
