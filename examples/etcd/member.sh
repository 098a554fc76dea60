# Starts one member, as in the section "DNS discovery" of etcd's clustering guide.
domain=$MESOZOO_SERVICE.service.mesozoo
host=$MESOZOO_INSTANCE.$domain

# A new member takes the SRV records that it finds as the whole cluster, so all must exist first.
for index in 0 1 2; do
  until [ -d data/etcd/member ] || getent hosts "$index.$domain" >/dev/null; do
    echo "waiting for $index.$domain; if that instance runs, this host does not resolve the domain" >&2
    sleep 1
  done
done

exec etcd --name "member-$MESOZOO_INSTANCE" --data-dir data/etcd \
  --discovery-srv "peers.$domain" --peer-auto-tls \
  --initial-advertise-peer-urls "https://$host:$PORT1" --listen-peer-urls "https://0.0.0.0:$PORT1" \
  --advertise-client-urls "http://$host:$PORT0" --listen-client-urls "http://0.0.0.0:$PORT0"
