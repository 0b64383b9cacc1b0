/**
 * Two pods that write, sync and verify numbered records, one on ext4 and one on a raw device. At its start a pod counts
 * the intact records, and continues after them. So a lost write makes a number appear twice in the logs of all hosts.
 */
import { existsSync, readFileSync } from 'node:fs';
import type { StatefulSet } from 'kubernetes-types/apps/v1.d.ts';
import { expect } from 'vitest';
import { CONVERGE_TIMEOUT_MS, converge } from '../../support/kubernetes/cluster.ts';
import { eventually, sleep } from '../../support/wait.ts';
import type { Site } from './site.ts';

const KINDS = ['ext4', 'block'] as const;
type Kind = (typeof KINDS)[number];

const LOGS = '/var/log/writers';
const RECORDS_PER_STEP = 5;
const KUBECTL = 'kubectl --namespace default';

/** A log line is the time, and a record's number or `error`. The first error ends the writes. */
function scriptOf(kind: Kind): string {
  const file = kind === 'block' ? '/data' : '/data/records';
  return `
    trap exit TERM
    exec 3</data
    log() { echo $(cut -d ' ' -f 1 /proc/uptime) $1 >>/logs/${kind}; }
    fail() { log error; sleep 1d & wait; }
    record() { printf '%04095d\\n' $1 >/record; }
    put() { record $1; dd if=/record of=${file} seek=$(($1 - 1)) bs=4096 conv=notrunc,fsync status=none; }
    get() { record $1; dd if=${file} skip=$(($1 - 1)) bs=4096 count=1 iflag=direct status=none | cmp -s - /record; }
    [ -e ${file} ] || touch ${file}
    dd if=${file} of=/all bs=1M count=64 iflag=direct status=none || fail
    i=$(awk 'length($0) != 4095 || substr($0, 4080) != sprintf("%016d", NR) { exit } { last = NR } END { print last + 0 }' /all)
    while :; do
      i=$((i + 1))
      put $i && get $i && get $((i / 2 + 1)) || fail
      log $i
      sleep 0.5
    done`;
}

function workloadOf(kind: Kind, host: string): StatefulSet {
  const labels = { role: 'writer', kind };
  const logs = { name: 'logs', mountPath: '/logs' };
  const mounts =
    kind === 'block'
      ? { volumeMounts: [logs], volumeDevices: [{ name: 'data', devicePath: '/data' }] }
      : { volumeMounts: [logs, { name: 'data', mountPath: '/data' }] };
  const command = ['sh', '-c', scriptOf(kind).replaceAll('$', '$$$$')];
  const preference = { matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'In', values: [host] }] };
  const claim = { storageClassName: 'archipelago', accessModes: ['ReadWriteOnce'] };
  const volumeMode = kind === 'block' ? 'Block' : 'Filesystem';
  return {
    apiVersion: 'apps/v1',
    kind: 'StatefulSet',
    metadata: { name: kind, namespace: 'default' },
    spec: {
      serviceName: kind,
      selector: { matchLabels: labels },
      template: {
        metadata: { labels },
        spec: {
          affinity: {
            nodeAffinity: { preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 100, preference }] },
          },
          containers: [{ name: 'writer', image: 'busybox:1.37', command, ...mounts }],
          volumes: [{ name: 'logs', hostPath: { path: LOGS, type: 'DirectoryOrCreate' } }],
        },
      },
      volumeClaimTemplates: [
        { metadata: { name: 'data' }, spec: { ...claim, volumeMode, resources: { requests: { storage: '256Mi' } } } },
      ],
    },
  };
}

export class Writers {
  private readonly site: Site;

  constructor(site: Site) {
    this.site = site;
  }

  async start(): Promise<void> {
    await this.site.create(KINDS.map((kind) => workloadOf(kind, `host${this.site.hosts.length}`)));
    await this.expectProgress();
  }

  /** Resolves when their volumes are detached. */
  async stop(): Promise<void> {
    await this.site.run(`${KUBECTL} scale statefulsets --all --replicas=0`);
    await converge(async () => expect(await this.site.run('kubectl get volumeattachments --output=name')).toBe(''));
  }

  async resume(): Promise<void> {
    await this.site.run(`${KUBECTL} scale statefulsets --all --replicas=1`);
    await this.expectProgress();
  }

  /** Returns the host, uid and restart count of each pod. */
  async pods(): Promise<string[]> {
    const columns = 'H:.spec.nodeName,U:.metadata.uid,R:.status.containerStatuses[0].restartCount';
    return (await this.site.run(`${KUBECTL} get pods --no-headers --output=custom-columns='${columns}'`)).split('\n');
  }

  async hosts(): Promise<string[]> {
    return (await this.pods()).map((line) => line.split(' ')[0]!);
  }

  /** Waits for new records. Fails if one was lost, or if a pod has failed, except on a host that was `fenced`. */
  async expectProgress({ fenced }: { fenced?: number } = {}): Promise<void> {
    const lasts = () =>
      KINDS.map((kind) => {
        const values = this.site.hosts.flatMap((_, host) =>
          this.log(kind, host).flatMap(({ value }) => (value === 'error' && host === fenced ? [] : [value])),
        );
        expect(values, kind).not.toContain('error');
        expect(values.length - new Set(values).size, `records of ${kind} that were written twice`).toBe(0);
        return Math.max(0, ...values.map(Number));
      });
    const before = lasts();
    const hasProgressed = async () => {
      await sleep(1_000);
      return lasts().every((last, index) => last >= before[index]! + RECORDS_PER_STEP);
    };
    await eventually('each pod has written more records', hasProgressed, CONVERGE_TIMEOUT_MS);
  }

  /** Waits until both pods of a fenced host have failed, and then forgets these errors. */
  async expectFailed(host: number): Promise<void> {
    await converge(async () =>
      expect(KINDS.map((kind) => this.log(kind, host).at(-1)?.value)).toEqual(['error', 'error']),
    );
    await this.site.hosts[host]!.run(`sed -i /error/d ${LOGS}/*`);
  }

  /** Runs `event`, and resolves to the longest time in seconds between two records of a volume. */
  async measurePause(event: () => Promise<unknown>): Promise<number> {
    const times = (kind: Kind) =>
      this.site.hosts.flatMap((_, host) => this.log(kind, host).map(({ seconds }) => seconds)).sort((a, b) => a - b);
    const starts = KINDS.map((kind) => times(kind).length - 1);
    await event();
    await this.expectProgress();
    const gaps = KINDS.flatMap((kind, index) =>
      times(kind)
        .slice(starts[index])
        .map((time, place, all) => time - (all[place - 1] ?? time)),
    );
    return Math.round(Math.max(...gaps));
  }

  private log(kind: Kind, host: number): { seconds: number; value: string }[] {
    const path = this.site.hosts[host]!.path(`${LOGS}/${kind}`);
    const text = existsSync(path) ? readFileSync(path, 'utf8') : '';
    return [...text.matchAll(/^(\S+) (\S+)\n/gm)].map(([, time, value]) => ({ seconds: Number(time), value: value! }));
  }
}
