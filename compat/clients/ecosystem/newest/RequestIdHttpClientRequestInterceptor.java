package com.alibaba.nacos.client.remote;

import com.alibaba.nacos.common.http.client.HttpClientRequestInterceptor;
import com.alibaba.nacos.common.http.client.response.HttpClientResponse;
import com.alibaba.nacos.common.model.RequestHttpEntity;
import java.net.URI;

/** The one class that the client 3.3.0 needs and the small modules of 3.2.1 lack. This one leaves every request as it is. */
public final class RequestIdHttpClientRequestInterceptor implements HttpClientRequestInterceptor {
    @Override
    public boolean isIntercept(URI uri, String method, RequestHttpEntity request) {
        return false;
    }

    @Override
    public HttpClientResponse intercept() {
        return null;
    }
}
