/** The input and the findings of `archipelago doctor`. */
import type { LocateOptions } from '../client/locate.ts';

/** Most severe first. `unchecked` means that the check could not run. Only notes leave the exit status at 0. */
export const SEVERITIES = ['error', 'warning', 'unchecked', 'note'] as const;

export type CheckName =
  | 'node'
  | 'quorum'
  | 'zones'
  | 'hosts'
  | 'versions'
  | 'clock'
  | 'file-limits'
  | 'log-disk'
  | 'gc'
  | 'space'
  | 'data'
  | 'objects'
  | 'schedules'
  | 'workers'
  | 'certificates'
  | 'store'
  | 'store-key'
  | 'ceph'
  | 'keyring'
  | 'sockets'
  | 'nbd'
  | 'devices'
  | 'units'
  | 'ganeti'
  | 'openstack'
  | 'proxmox'
  | 'modules'
  | 'tools';

export interface Finding {
  readonly check: CheckName;
  readonly severity: (typeof SEVERITIES)[number];
  /** The observed condition. */
  readonly finding: string;
  /** Why it matters, or why the check could not run. */
  readonly reason: string;
  readonly remedy: string;
}

export interface DoctorOptions extends LocateOptions {
  readonly config?: string | undefined;
}

export type Doctor = (options: DoctorOptions) => Promise<Finding[]>;
