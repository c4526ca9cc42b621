// cluster: two servers with a system account, for tests of `natter server` and `natter events`; and a node with a
// lookup daemon.
//
// Users: admin of the system account SYS, ann of SHOP (also clients without a login), both with the password `pw`.
// The servers choose free ports themselves, and write them to a file.

import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import fs from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import { freePort, until } from '../support.js'
import { bin, Broker, Program, run, serves } from './natter.mjs'

export const natterNode = path.join(bin, 'natter-node')

/** Debian's nats-server. NULL if it is not installed. */
export const natsServer = ['/usr/sbin/nats-server', '/usr/local/bin/nats-server'].find((file) => fs.existsSync(file)) ?? null

/** nats-server 2.10 opens several routes to each server, unless an option says one. Version 2.9 does not know the
 * option. */
function routePool(program) {
    const version = /nats-server: v2\.(\d+)/.exec(execFileSync(program, ['--version'], { encoding: 'utf8' }))
    return version && Number(version[1]) >= 10 ? 'pool_size: -1' : ''
}

function configuration(program, name, folder, routes, more, ofShop) {
    return `
        server_name: ${name}, listen: "127.0.0.1:-1", http: "127.0.0.1:-1", ports_file_dir: "${folder}"
        accounts {
          SYS { users: [{ user: admin, password: pw }] }
          SHOP { users: [{ user: ann, password: pw }]
            ${ofShop} }
        }
        system_account: SYS, no_auth_user: ann
        cluster { name: east, listen: "127.0.0.1:-1", routes: ${JSON.stringify(routes)}, no_advertise: true, ${routePool(program)} }
        ${more}`
}

export class Cluster {
    /** Starts two servers and waits until each has a route to the other. <more> is added to both configurations,
     * and <ofShop> to their account SHOP. */
    static async start(program, more = '', ofShop = '') {
        const cluster = new Cluster()
        cluster.ofShop = ofShop
        cluster.folder = fs.mkdtempSync(path.join(os.tmpdir(), 'natter-cluster-'))
        const one = await cluster.startServer(program, 'east-1', [], more)
        const two = await cluster.startServer(program, 'east-2', [one.routeUrl], more)
        cluster.servers = [one, two]
        cluster.http = `${one.http},${two.http}`
        cluster.admin = ['-s', one.url, '--user', 'admin', '--password', 'pw']
        await until(async () => {
            const routes = await run(['server', 'report', 'routes', '--http', cluster.http, '--json'])
            return JSON.parse(routes.stdout || '[]').length === 2
        }, 'two routes')
        return cluster
    }

    async startServer(program, name, routes, more) {
        const file = path.join(this.folder, `${name}.conf`)
        fs.writeFileSync(file, configuration(program, name, this.folder, routes, more, this.ofShop ?? ''))
        const server = { name, arguments: ['-c', file], program: new Program(program, ['-c', file]) }
        const ports = path.join(this.folder, `${path.basename(program)}_${server.program.child.pid}.ports`)
        server.ports = await until(() => {
            assert.equal(server.program.status, undefined, server.program.stderr)
            return JSON.parse(fs.readFileSync(ports, 'utf8')) // fails while the file is missing or incomplete
        }, `the ports of ${name}`)
        server.url = server.ports.nats[0]
        server.port = Number(new URL(server.url).port)
        server.http = new URL(server.ports.monitoring[0]).host
        server.routeUrl = server.ports.cluster[0]
        await serves(server.program, server.port)
        return server
    }

    async stop() {
        for (const { program } of this.servers) program.child.kill('SIGTERM')
        for (const { program } of this.servers) await program.ends()
        fs.rmSync(this.folder, { recursive: true })
    }
}

/** Starts a lookup daemon and a node that registers with it. */
export async function startWithLookupd() {
    const address = `127.0.0.1:${await freePort()}`
    const http = await freePort()
    const daemon = new Program(path.join(bin, 'natter-lookupd'), [
        '-a', '127.0.0.1', '-p', address.split(':')[1], '--http', `127.0.0.1:${http}`, '--gate', ''])
    await serves(daemon, http, 'connect')
    const node = await Broker.start(undefined, ['-n', 'member', '--cluster_name', 'c', '--lookupd', address])
    return {
        node,
        url: `http://127.0.0.1:${http}`,
        async stop() {
            await node.stop()
            await daemon.signalled('SIGTERM')
        },
    }
}
