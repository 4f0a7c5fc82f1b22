// The chain's own encoding, as far as a browser needs it: to check the signatures of a block, and to sign an order.
// docs/internals/encodings.md describes the bytes.
"use strict";

const hex = bytes => Array.from(bytes, byte => byte.toString(16).padStart(2, "0")).join("");
const fromHex = text => Uint8Array.from(text.match(/../g) ?? [], pair => parseInt(pair, 16));
const fromBase64 = text => Uint8Array.from(atob(text), character => character.charCodeAt(0));
const toBase64 = bytes => btoa(Array.from(bytes, byte => String.fromCharCode(byte)).join(""));

function number(value, bytes) {
  const result = new Uint8Array(bytes);
  for (let rest = BigInt(value), index = bytes - 1; index >= 0; index--, rest >>= 8n) result[index] = Number(rest & 255n);
  return result;
}

function text(value) {
  const bytes = new TextEncoder().encode(value);
  return [number(bytes.length, 4), bytes];
}

function joined(...parts) {
  const all = parts.flat(Infinity);
  const result = new Uint8Array(all.reduce((sum, part) => sum + part.length, 0));
  let offset = 0;
  for (const part of all) { result.set(part, offset); offset += part.length; }
  return result;
}

class Reader {
  constructor(bytes) { this.bytes = bytes; this.offset = 0; }
  raw(count) {
    if (this.offset + count > this.bytes.length) throw new Error("the bytes end early");
    return this.bytes.subarray(this.offset, this.offset += count);
  }
  number(count) { return this.raw(count).reduce((sum, byte) => sum * 256n + BigInt(byte), 0n); }
  text() { return new TextDecoder().decode(this.raw(Number(this.number(4)))); }
}

/// Checks who has signed a block: each of the keys that belong to a member, over the vote for this block.
/// Returns the names of those whose signature is right, and the number of signatures.
export async function checkCertificate(certificate, genesis, members) {
  const reader = new Reader(fromBase64(certificate));
  if (reader.text() !== "poise/certificate/1") throw new Error("this is no certificate");
  const [height, round, step, block] = [reader.number(8), reader.number(4), reader.number(1), reader.raw(32)];
  const vote = joined(text("poise/vote/1"), fromHex(genesis), number(height, 8), number(round, 4), number(step, 1), number(1, 1), block);
  const count = Number(reader.number(4)), right = [];
  for (let index = 0; index < count; index++) {
    const [key, signature] = [reader.raw(32), reader.raw(64)];
    const member = members.find(member => member.id === hex(key));
    const known = await crypto.subtle.importKey("raw", key, "Ed25519", false, ["verify"]);
    if (member && await crypto.subtle.verify("Ed25519", known, signature, vote)) right.push(member.name);
  }
  return { block: hex(block), right, count };
}

/// An order as POST /orders takes it: the answer of POST /orders/draft, signed with this browser's key.
export async function signedOrder(draft, privateKey) {
  const bytes = fromBase64(draft);
  return toBase64(joined(bytes, new Uint8Array(await crypto.subtle.sign("Ed25519", privateKey, bytes))));
}

/// The key of this browser. Its private half can be used here, but nobody can read it.
export async function ownKey(create) {
  const database = await new Promise((resolve, reject) => {
    const request = indexedDB.open("poise", 1);
    request.onupgradeneeded = () => request.result.createObjectStore("keys");
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });
  const ask = (mode, act) => new Promise((resolve, reject) => {
    const request = act(database.transaction("keys", mode).objectStore("keys"));
    request.onsuccess = () => resolve(request.result);
    request.onerror = () => reject(request.error);
  });
  let pair = await ask("readonly", store => store.get("own"));
  if (!pair && create) {
    pair = await crypto.subtle.generateKey("Ed25519", false, ["sign", "verify"]);
    await ask("readwrite", store => store.put(pair, "own"));
  }
  if (!pair) return null;
  return { name: hex(new Uint8Array(await crypto.subtle.exportKey("raw", pair.publicKey))), privateKey: pair.privateKey };
}
