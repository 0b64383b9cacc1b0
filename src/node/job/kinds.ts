/** All jobs, by the name of their kind. A job process loads only the one that it runs. */
import type { JobServer } from '../../daemon/job/serve.ts';

type JobLoaders = Readonly<Record<string, () => Promise<JobServer>>>;

/** The control process starts these. */
export const NODE_JOBS: JobLoaders = {
  scrub: async () => (await import('../../services/scrub/job.ts')).serveScrub,
  hash: async () => (await import('../../services/scrub/job.ts')).serveHash,
  'block-hash': async () => (await import('../../services/scrub/job.ts')).serveBlockHash,
  'space-scan': async () => (await import('../../services/usage/job.ts')).serveSpaceScan,
  move: async () => (await import('../../services/classes/job.ts')).serveMove,
  backup: async () => (await import('../../services/backups/job.ts')).serveBackup,
  'object-transfer': async () => (await import('../../services/backups/object-job.ts')).serveObjectTransfer,
  'backup-worker': async () => (await import('../../services/schedules/backups/job.ts')).serveBackupWorker,
  standby: async () => (await import('../../services/standby/follower/job.ts')).serveStandby,
  adoption: async () => (await import('../../recovery/adoption/job.ts')).serveAdoption,
};

/** Commands start these. They switch to the node's user, who may be unable to load further modules. */
export const CHECK_JOBS: JobLoaders = {
  'access-check': async () => (await import('../../setup/host/access-check/job.ts')).serveAccessCheck,
  'store-cluster': async () => (await import('../../setup/host/access-check/job.ts')).serveStoreCluster,
  'store-probe': async () => (await import('../../setup/doctor/store-probe.ts')).serveStoreProbe,
};
