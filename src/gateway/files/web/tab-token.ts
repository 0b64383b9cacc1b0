/**
 * Keeps the session's token in `sessionStorage`, and passes it between the open tabs. In `localStorage` it would
 * outlast the browser, and admit the next person at a shared computer.
 */
import type { Signal } from '@preact/signals';
import { storedSignal } from '../../web/storage.ts';

const KEY = 'archipelago.files.session';

/** It applies only to the tabs that have `from`, so a late message cannot end a newer session. */
interface Change {
  readonly from: string | null;
  readonly to: string | null;
}

export function shareToken(): Signal<string | null> {
  const token = storedSignal(KEY, 'sessionStorage');
  const tabs = new BroadcastChannel(KEY);
  const post = (change: Change) => tabs.postMessage(change);
  let known = token.peek();
  tabs.onmessage = ({ data: { from, to } }: MessageEvent<Change>) => {
    if (from === known) {
      known = to;
      token.value = to;
    } else if (from === null && to === null) post({ from, to: known });
  };
  token.subscribe((to) => {
    if (to !== known) post({ from: known, to });
    known = to;
  });
  // A new tab requests the token.
  if (known === null) post({ from: null, to: null });
  return token;
}
