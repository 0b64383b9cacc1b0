/**
 * The common NBD socket path of system installations: a symbolic link to the socket of this host's node. A migrating
 * guest keeps its socket path, and the default path contains the node's name.
 *
 * The node creates the link at each start, so an upgrade needs neither new units nor a restart of the front.
 */
import { lstatSync, readlinkSync, renameSync, rmSync, symlinkSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { ArchipelagoError, hostPaths, type Log, pathExists, serviceNodes, writeAtomically } from '../base/index.ts';
import type { NodeConfig } from './config.ts';
import { nodePaths, resolvedPath } from './layout.ts';

export const NBD_ALIAS = '/run/archipelago/nbd.sock';

/**
 * Marks the directory of the node that has the alias. The alias must not move to another node of the host at a reboot:
 * exclusive opens belong to one node, and another cluster has other volumes under the same names.
 */
export const ALIAS_MARKER = 'nbd-alias';

/** `loadConfig`. It is a parameter so that a data process, which only reads the state, does not load its schemas. */
type LoadConfig = (file: string) => NodeConfig;

export class NbdAlias {
  private readonly config: NodeConfig;
  private readonly path: string;
  /** The configuration files of this host's service nodes, sorted. Empty unless this node is one of them. */
  private readonly configFiles: readonly string[];

  constructor(config: NodeConfig, host = hostPaths(), path = NBD_ALIAS) {
    this.config = config;
    this.path = path;
    const isInHostDirectory = host !== null && config.file.startsWith(`${host.data}/`);
    const files = isInHostDirectory ? serviceNodes(host).map((name) => nodePaths(host.data, name).config) : [];
    this.configFiles = files.includes(config.file) ? files : [];
  }

  /** Creates the link if it belongs to this node. A failure is only logged, because the node's own socket works. */
  publish(log: Pick<Log, 'warn'>, loadConfig: LoadConfig): void {
    try {
      if (this.configFiles.length === 0 || !this.isOwner(loadConfig)) return;
      const marker = markerOf(this.config.file);
      if (!pathExists(marker)) writeAtomically(marker, `${this.path} leads to this node.\n`);
      if (this.leadsTo(this.config)) return;
      const temporary = `${this.path}.${this.config.name}`;
      rmSync(temporary, { force: true });
      symlinkSync(this.config.nbd.socket, temporary);
      renameSync(temporary, this.path);
    } catch (error) {
      log.warn(
        { alias: this.path, error: String(error), hint: 'remove the cause, and restart the node' },
        'cannot create the common NBD socket path: guests that use it cannot start on this host',
      );
    }
  }

  /**
   * `unused`: the node is no service, or its socket's path is not specific to it. Such a path may be common already,
   * also to hosts whose version has no alias. `foreign`: the alias leads to another socket.
   */
  state(): 'unused' | 'own' | 'missing' | 'foreign' {
    if (this.configFiles.length === 0 || !this.hasSpecificPath()) return 'unused';
    try {
      if (lstatSync(this.path, { throwIfNoEntry: false }) === undefined) return 'missing';
      return this.leadsTo(this.config) ? 'own' : 'foreign';
    } catch {
      // An alias that this node cannot examine may lead anywhere.
      return 'foreign';
    }
  }

  /** Returns the directory of the common path if its clients reach this node, and otherwise null. */
  servedDirectory(): string | null {
    return this.config.nbd.socket === this.path || this.state() === 'own' ? dirname(this.path) : null;
  }

  private hasSpecificPath(): boolean {
    const { name, nbd, dataDirectory } = this.config;
    if (nbd.socket === this.path) return false;
    const words = (text: string) => ` ${text.replace(/[^a-z\d]/gi, ' ')} `;
    return nbd.socket.startsWith(`${dataDirectory}/`) || words(nbd.socket).includes(words(name));
  }

  private isOwner(loadConfig: LoadConfig): boolean {
    const nodes = this.configFiles.flatMap((file) => this.configIn(file, loadConfig));
    // A link would keep that node's front from binding its socket.
    if (nodes.some(({ nbd }) => entryOf(nbd.socket) === entryOf(this.path))) return false;
    const marked = nodes.find(({ file }) => pathExists(markerOf(file)));
    const linked = nodes.find((node) => this.leadsTo(node));
    if ((marked ?? linked ?? nodes[0]) !== this.config) return false;
    if (linked !== undefined || !pathExists(this.target() ?? this.path)) return true;
    if (marked !== undefined && this.target() !== null) return true;
    throw new ArchipelagoError('exists', `${this.path} exists, and belongs to no node of this host`);
  }

  private configIn(file: string, loadConfig: LoadConfig): NodeConfig[] {
    if (file === this.config.file) return [this.config];
    try {
      return pathExists(file) ? [loadConfig(file)] : [];
    } catch (error) {
      // An unreadable node may have the alias, unless this one has it.
      if (pathExists(markerOf(this.config.file))) return [];
      throw error;
    }
  }

  private leadsTo({ nbd }: NodeConfig): boolean {
    const target = this.target();
    return target !== null && entryOf(target) === entryOf(nbd.socket);
  }

  private target(): string | null {
    const isLink = lstatSync(this.path, { throwIfNoEntry: false })?.isSymbolicLink();
    return isLink ? resolve(dirname(this.path), readlinkSync(this.path)) : null;
  }
}

const markerOf = (configFile: string) => join(dirname(configFile), ALIAS_MARKER);

/** Resolves the links among a path's directories, such as /var/run. */
const entryOf = (path: string) => join(resolvedPath(dirname(path)), basename(path));
