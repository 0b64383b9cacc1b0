/**
 * `archipelago doctor`: runs all checks. Checks repair nothing and have a time limit. A check that cannot run is
 * reported as a finding.
 */

import { currentContext, type LocateContext } from '../../api/client/locate.ts';
import type { CheckName, DoctorOptions, Finding } from '../../api/host/doctor.ts';
import { ArchipelagoError, type Clock, installation, serviceNodes } from '../../base/index.ts';
import { checkCipher } from './cipher-check.ts';
import { checkDevices } from './device-checks.ts';
import { AS_NODE_USER, error, remedyOf, sentence, unchecked } from './findings.ts';
import { checkGaneti } from './ganeti-checks.ts';
import { watchGcCycle } from './gc-checks.ts';
import { presentHealth, type ReportedNodes } from './health-findings.ts';
import { checkModules, checkTools } from './host-checks.ts';
import { checkHostLoss } from './host-loss-check.ts';
import { findHostNodes, type HostNode } from './host-nodes.ts';
import { checkKeystone } from './keystone-check.ts';
import { checkFileLimits, checkLogDisk, checkVoterFileLimit } from './measurement-checks.ts';
import { checkNbdPort } from './nbd-checks.ts';
import { type Contact, type ContactedNode, checkHostNode, configOf, contactNode } from './node-checks.ts';
import { checkOpenStack } from './openstack-checks.ts';
import { checkProxmox } from './proxmox-checks.ts';
import { type Remedies, remediesFor } from './remedies.ts';
import { checkBackupTargets, checkGroups, checkPlainTargets } from './schedule-checks.ts';
import { checkSignOn } from './sign-on-checks.ts';
import { checkStore } from './store-checks.ts';
import { checkUnits } from './unit-checks.ts';
import { checkInstalledVersion, nodesOfOtherVersions } from './version-check.ts';

interface DoctorEnvironment {
  readonly clock: Clock;
  /** The program's version. */
  readonly version: string;
}

export async function diagnose(
  options: DoctorOptions,
  environment: DoctorEnvironment,
  around = currentContext(),
): Promise<Finding[]> {
  const groups = await Promise.all([
    checkNodes(options, environment, around),
    attempt('units', 'The systemd units', () => (around.host ? checkUnits(installation(), around.host.units) : [])),
    attempt('devices', 'The mapped devices', () => checkDevices(environment.clock)),
    attempt('ganeti', 'The Ganeti installation', () => (around.host ? checkGaneti(environment.clock) : [])),
    attempt('openstack', 'The OpenStack settings', () => (around.host ? checkOpenStack(environment.clock) : [])),
    attempt('proxmox', 'The Proxmox VE installation', () => (around.host ? checkProxmox(environment.clock) : [])),
    // A node's pod sees no devices. The pod of the device helpers checks the kernel.
    attempt('modules', 'The kernel modules', () => (around.env['KUBERNETES_SERVICE_HOST'] ? [] : checkModules('/'))),
    checkTools(around.env['PATH'] ?? ''),
  ]);
  return groups.flat();
}

async function attempt(
  check: CheckName,
  subject: string,
  run: () => Finding[] | Promise<Finding[]>,
): Promise<Finding[]> {
  try {
    return await run();
  } catch (cause) {
    const failure = ArchipelagoError.from(cause, 'the check failed');
    return [
      unchecked(
        check,
        subject,
        sentence(failure.message),
        remedyOf(failure, `Fix the other findings first. ${AS_NODE_USER}`),
      ),
    ];
  }
}

async function checkNodes(
  options: DoctorOptions,
  environment: DoctorEnvironment,
  around: LocateContext,
): Promise<Finding[]> {
  const { clock } = environment;
  let found: HostNode[];
  try {
    found = findHostNodes(options, around);
  } catch (cause) {
    const failure = ArchipelagoError.from(cause, 'looking for a node');
    const reason = 'Without a node, only the units, kernel modules and tools of this host are checked.';
    return [
      error(
        failure.code === 'forbidden' ? 'sockets' : 'node',
        sentence(failure.message),
        reason,
        remedyOf(failure, 'Name its node.toml with --config.'),
      ),
    ];
  }
  const nodes = await Promise.all(found.map((node) => contactNode(node, clock)));
  const remedies = remediesFor(installation().kind, nodes[0]?.configFile ?? null, serviceNodes(around.host ?? null));
  const configs = nodes.flatMap((node) => configOf(node) ?? []);
  const stores = Map.groupBy(configs, ({ clusterId, store }) =>
    JSON.stringify([clusterId, { ...store, diskCache: null, diskCacheBytes: null }]),
  );
  const ports = configs.map((config) => ({ name: config.name, findings: checkNbdPort(config, clock.wallMs()) }));
  const isFault = ({ severity }: Finding) => severity === 'error' || severity === 'warning';
  const storeOutages: string[] = [];
  const storeChecks = Array.from(stores.values(), (users) => {
    const onOutage = () => void storeOutages.push(...users.map(({ name }) => name));
    return attempt('store', 'The store', () => checkStore(users.at(-1)!, clock, users.length, onOutage));
  });
  const reported = Promise.all(storeChecks).then(() => ({
    down: nodes.flatMap(({ name, contact }) =>
      contact instanceof ArchipelagoError && contact.code !== 'forbidden' ? (name ?? []) : [],
    ),
    nbdCertificates: ports.filter(({ findings }) => findings.some(isFault)).map(({ name }) => name),
    storeOutages,
  }));
  const unreported = (code: string) => configs.filter(({ name }) => !reports(nodes, code, name));
  const groups = await Promise.all([
    ...nodes.map((node) => checkHostNode(node, remedies)),
    ...configs.map((config) => checkCipher(config, remedies)),
    ...ports.map(({ findings }) => findings),
    checkCluster(nodes, reported, remedies, environment),
    checkSchedules(nodes, environment.version),
    ...unreported('sign-on-failing').map((config) => checkSignOn(config, around.env, clock)),
    ...unreported('keystone-failing').map((config) => checkKeystone(config, around.env, clock)),
    ...storeChecks,
  ]);
  return groups.flat();
}

/** The node's own finding is more reliable, because only the node has its environment. */
const reports = (nodes: readonly ContactedNode[], wanted: string, node: string): boolean =>
  nodes
    .flatMap(({ contact }) => (contact instanceof ArchipelagoError ? [] : contact.view.health.findings))
    .some(({ code, affected }) => code === wanted && affected.some(({ name }) => name === node));

/** A node that is down, lacks a quorum or runs another version has its own finding. */
async function checkSchedules(nodes: readonly ContactedNode[], version: string): Promise<Finding[]> {
  const usable = nodes.flatMap(({ name, contact }) => {
    if (contact instanceof ArchipelagoError || !contact.view.quorum) return [];
    const isOutdated = nodesOfOtherVersions(contact.view, [name!], version).length > 0;
    return isOutdated ? [] : { name: name!, request: contact.request, store: contact.view.store };
  });
  const encrypted = usable.filter(({ store }) => store.encrypted);
  const groups = await Promise.all([
    ...usable.map(({ name, request }) =>
      attempt('schedules', `The backup targets of node ${name}`, () => checkBackupTargets(name, request)),
    ),
    ...usable.slice(0, 1).map(({ request }) => attempt('schedules', 'Volume groups', () => checkGroups(request))),
    ...encrypted
      .slice(0, 1)
      .map(({ request }) => attempt('schedules', 'Backup keys', () => checkPlainTargets(request))),
  ]);
  return groups.flat();
}

async function checkCluster(
  nodes: readonly ContactedNode[],
  reported: Promise<ReportedNodes>,
  remedies: Remedies,
  { clock, version }: DoctorEnvironment,
): Promise<Finding[]> {
  const contacts = nodes.flatMap(({ contact }) => (contact instanceof ArchipelagoError ? [] : contact));
  const rank = ({ view, diagnostics }: Contact) =>
    2 * Number(view.quorum) + Number(!(diagnostics instanceof ArchipelagoError));
  const [best] = contacts.toSorted((a, b) => rank(b) - rank(a));
  if (best === undefined) {
    const subject = "Quorum, versions, clocks, file limits, log disks and the cluster's health";
    return [
      unchecked(
        'node',
        subject,
        'No node of this host responds.',
        'Run this command again when one does, or on another host of the cluster.',
      ),
    ];
  }
  const { view, request, diagnostics } = best;
  const members = diagnostics instanceof ArchipelagoError ? undefined : diagnostics.members;
  const local = nodes.flatMap(({ name }) => name ?? []);
  const { health } = view;
  const versions = checkInstalledVersion(view, local, version, remedies);
  const isGcReported = health.findings.some(
    ({ code, affected }) => code === 'worker-stalled' && affected.some(({ name }) => name === 'gc'),
  );
  const watchesGc = view.quorum && !isGcReported;
  const gc = watchesGc ? await attempt('gc', 'Garbage collection', () => watchGcCycle(request, clock, remedies)) : [];
  return [
    ...versions,
    ...presentHealth(view, await reported, remedies),
    ...checkHostLoss(view.nodes, members, local, remedies),
    ...checkMeasurements(best, remedies),
    ...gc,
  ];
}

function checkMeasurements({ view, diagnostics }: Contact, remedies: Remedies): Finding[] {
  const measured = diagnostics instanceof ArchipelagoError ? [] : diagnostics.nodes;
  const measurementOf = (node: string) => measured.find(({ name }) => name === node);
  const limits = view.nodes.flatMap((node) => [
    ...checkVoterFileLimit(node, measurementOf(node.name), view.nodes.length, remedies),
    ...checkFileLimits(node, measurementOf(node.name), remedies),
  ]);
  if (diagnostics instanceof ArchipelagoError) {
    const subject = 'Clocks, log disks and the suspension of garbage collection';
    return [...limits, unchecked('node', subject, sentence(diagnostics.message), 'Run this command again.')];
  }
  const missing = view.nodes.filter(({ name, up }) => up && measurementOf(name) === undefined).map(({ name }) => name);
  const [reason, remedy] = ['There was no response in time.', 'Run this command again.'];
  return [
    ...limits,
    ...measured.flatMap(checkLogDisk),
    ...(missing.length === 0
      ? []
      : [unchecked('node', `The clock and the log disk of ${missing.join(', ')}`, reason, remedy)]),
  ];
}
