/** The login form, shown when the master does not accept the current credentials. */
import type { VNode } from 'preact';
import { html } from '../../ui/html.ts';
import { connect, connectionState } from '../api/connection.ts';
import { getAuthorization, storeLogin } from '../api/credentials.ts';
import { Command } from '../components/command.ts';

export function Login(): VNode {
  // Each rejected login sets a new value, which renders the form again.
  connectionState.value;
  const onSubmit = (event: SubmitEvent) => {
    event.preventDefault();
    const form = new FormData(event.target as HTMLFormElement);
    storeLogin(String(form.get('name')).trim(), String(form.get('password')).trim());
    connect();
  };
  return html`<form class="panel login" onSubmit=${onSubmit}>
    <h2>Log in to this cluster</h2>
    <p>This command prints a login link:</p>
    <${Command} text="mesozoo ui" />
    <p>Or enter your user name and password. They are stored only until this tab is closed.</p>
    <label>User name<input class="field" name="name" required autocomplete="username" autocapitalize="none" /></label>
    <label>Password<input class="field" name="password" type="password" required autocomplete="current-password" /></label>
    <p class="failed" role="alert">${getAuthorization() && 'Wrong user name or password.'}</p>
    <button class="button main">Log in</button>
  </form>`;
}
