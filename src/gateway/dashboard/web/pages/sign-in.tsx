/** The page for a browser without a session, and the redemption of a one-time link. */
import { signal } from '@preact/signals';
import type { ComponentChildren } from 'preact';
import { useEffect } from 'preact/hooks';
import { replaceFragment } from '../../../web/router.ts';
import { ApiError, CredentialError } from '../http.ts';
import { hasSessionEnded, signIn } from '../session.ts';
import { ErrorNotice, Field, Logo, Notice, Snippet } from '../ui.ts';

const isSigningIn = signal(false);
const failure = signal<unknown>(null);

/** A one-time link is being redeemed. A stored session may belong to an earlier run of the server. */
export const isRedeeming = signal(false);

/** The node's own error describes the header of an API request. */
const refusedToken = () =>
  new ApiError(
    'forbidden',
    'this token is wrong, has expired or was revoked',
    'copy it again, or ask an admin for a new one',
  );

async function attempt(credential: Parameters<typeof signIn>[0]): Promise<void> {
  failure.value = null;
  isSigningIn.value = true;
  await signIn(credential).catch((error: unknown) => {
    const isRefused = 'token' in credential && error instanceof CredentialError;
    failure.value = isRefused ? refusedToken() : error;
  });
  isSigningIn.value = false;
}

/** Signs in with the code in the URL, if there is one, and removes it from the address bar and the history. */
export async function redeemLink(): Promise<void> {
  const code = new URLSearchParams(location.hash.slice(1)).get('code');
  if (code === null || location.hash.startsWith('#/')) return;
  replaceFragment('/');
  isRedeeming.value = true;
  await attempt({ code });
  isRedeeming.value = false;
}

function submit(event: SubmitEvent): void {
  event.preventDefault();
  if (isSigningIn.value) return;
  const token = String(new FormData(event.target as HTMLFormElement).get('token')).trim();
  // A header cannot carry other characters.
  if (/^[ -~]+$/.test(token)) void attempt({ token });
  else failure.value = new ApiError('invalid-argument', 'this is not a token', 'copy it again, with nothing around it');
}

export function SignInPage() {
  useEffect(() => {
    document.title = 'Sign in · Archipelago';
    document.querySelector('input')?.focus();
    return () => {
      failure.value = null;
    };
  }, []);
  const notice =
    failure.value === null ? (
      hasSessionEnded.value && <Notice>Your session has ended. Sign in again to continue.</Notice>
    ) : (
      <ErrorNotice error={failure.value} />
    );
  const Method = document.getElementById('app')!.dataset['signIn'] === 'link' ? LinkHelp : TokenForm;
  return (
    <main class="sign-in">
      <p class="brand">
        <Logo />
        Archipelago
      </p>
      <Method>
        <h1>Sign in</h1>
        {notice}
      </Method>
    </main>
  );
}

function LinkHelp({ children }: { children: ComponentChildren }) {
  return (
    <div class="card card-body stack">
      {children}
      <p>
        Press Enter in the terminal that runs <code>archipelago dashboard</code>, and open the link that it prints.
      </p>
      <p class="muted">Each link works once. If the command has ended, start it again:</p>
      <Snippet label="dashboard command" text="archipelago dashboard" />
    </div>
  );
}

function TokenForm({ children }: { children: ComponentChildren }) {
  return (
    <>
      <form class="card card-body stack" onSubmit={submit}>
        {children}
        <Field label="Token" name="token" type="password" required maxlength={4096} />
        <button type="submit" class="button primary" aria-disabled={isSigningIn.value || undefined}>
          Sign in
        </button>
      </form>
      <div class="stack sign-in-help">
        <p class="muted">No token? On a host of the cluster, this command opens the dashboard without one:</p>
        <Snippet label="dashboard command" text="archipelago dashboard" />
        <p class="muted">Or an admin creates one for you:</p>
        <Snippet label="token command" text="archipelago token create NAME --role reader" />
      </div>
    </>
  );
}
